"""What `kruntimes scheduler` spares itself before its first placement."""

import gc
import json
import subprocess
import sys

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.server import assembly

# The program stops the command where it would begin to serve, and prints what has happened until then.
PROGRAM = """
import gc, json, sys
from kruntimes_core.cli import scheduler
from kruntimes_core.cli.main import main
from kruntimes_core.plugin_execution.process_end import ProcessEnd

ASSEMBLY = "kruntimes_core.server.assembly"
seen = {"collections": 0}

def count(phase, info):
    seen["collections"] += ASSEMBLY in sys.modules and not hasattr(sys.modules[ASSEMBLY], "serve")

def report():
    frozen = not any(one is sys.modules[ASSEMBLY].serve for one in gc.get_objects())
    seen.update(frozen=frozen, collects=gc.isenabled(), modules=list(sys.modules))
    print(json.dumps(seen), file=sys.__stdout__, flush=True)
    raise KeyboardInterrupt

scheduler.own_errors = report
gc.callbacks.append(count)
main(["scheduler"], end=ProcessEnd())
"""


@pytest.fixture(scope="module")
def before_serving():
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, check=True, timeout=50)
    return json.loads(done.stdout)


def test_jinja2_is_not_imported_before_a_page_is_shown(before_serving):
    assert "kruntimes_core.server.web.rendering" in before_serving["modules"]
    assert "jinja2" not in before_serving["modules"]


def test_no_garbage_is_collected_during_the_imports_but_afterwards_it_is(before_serving):
    assert (before_serving["collections"], before_serving["collects"]) == (0, True)


@pytest.mark.heavy
def test_later_collections_do_not_visit_what_was_imported(before_serving):
    assert before_serving["frozen"]


def test_nothing_is_frozen_in_the_process_of_a_caller(monkeypatch):
    monkeypatch.setattr(assembly, "serve", lambda *_: None)
    own = []
    assert main(["scheduler"]) == 0
    assert any(one is own for one in gc.get_objects())
