"""No command shows a declared secret in an error of a plugin, even with tracebacks."""

import json
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.model.declared_secrets import MASK
from kruntimes_core.testing import pod_object, run_object

VALUE = "made-up-4711"
PLUGIN = """
import http.client, logging, os, threading
from pydantic import BaseModel, SecretStr, model_validator
from kruntimes_core import InvalidRun, Watch, hookimpl

def refuse(token):
    # The library quotes a header with a newline. It does that before it connects.
    connection = http.client.HTTPConnection("localhost")
    connection.putrequest("GET", "/")
    connection.putheader("Authorization", "Bearer " + token.get_secret_value())

class Billing:
    class Arguments(BaseModel):
        token: SecretStr = SecretStr(os.environ["BILLING_TOKEN"])

        @model_validator(mode="after")
        def check(self):
            token = self.token
            {validator}
            return self

    def __init__(self, arguments):
        token = self.token = arguments.token
        self.watches = dict(pods=Watch("pods", keep=self.keep))
        {constructor}

    def keep(self, obj):
        token = self.token
        {keep}

    @hookimpl
    def prefilter(self):
        token = self.token
        {prefilter}

    @hookimpl
    def filter(self, pod, watched):
        watched["pods"].get(pod.namespace + "/" + pod.name)
        token = self.token
        {filter}
"""
THREAD = "thread = threading.Thread(target=refuse, args=[token]); thread.start(); thread.join()"
PLAN = "plan -f cluster.json"


@pytest.mark.parametrize(
    ("command", "place", "code"),
    [
        (PLAN, "filter", "refuse(token)"),
        (PLAN, "constructor", THREAD),
        *[
            pytest.param(*case, marks=pytest.mark.heavy)
            for case in [
                (f"{PLAN} -o json", "filter", "refuse(token)"),
                (PLAN, "filter", "return token.get_secret_value()"),
                (PLAN, "filter", "logging.error('refused: %r', token.get_secret_value())"),
                (PLAN, "prefilter", "raise InvalidRun('Refused', token.get_secret_value())"),
                (PLAN, "keep", "refuse(token)"),
                (PLAN, "constructor", "refuse(token)"),
                (PLAN, "validator", "refuse(token)"),
                ("plugins list", "constructor", "refuse(token)"),
                ("plugins check", "filter", "refuse(token)"),
                ("plugins check", "constructor", "refuse(token)"),
            ]
        ],
    ],
)
def test_an_error_is_shown_without_the_secret(tmp_path, monkeypatch, capsys, command, place, code):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BILLING_TOKEN", f"{VALUE}\n")
    monkeypatch.setenv("KRUNTIMES_DEBUG", "1")
    places = dict.fromkeys(["validator", "constructor", "keep", "prefilter", "filter"], "pass") | {
        place: code
    }
    Path("billing.py").write_text(PLUGIN.format(**places))
    objects = [pod_object("py-0"), run_object("r1")]
    Path("cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    main([*command.split(), "--plugin", "billing.py"])
    shown = "".join(capsys.readouterr())
    assert VALUE not in shown
    assert MASK in shown


@pytest.mark.parametrize(
    ("command", "content"),
    [
        ("queue --kubeconfig", "users:\n- name: u\n  user:\n    password: "),
        ("config validate", "plugins:\n  enabled:\n  - arguments:\n      password: "),
    ],
)
def test_a_password_that_yaml_takes_for_a_tag_is_not_shown(
    command: str, content: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "file.yaml"
    file.write_text(f"{content}!{VALUE}\n")
    assert main([*command.split(), str(file)]) == 2
    shown = capsys.readouterr()
    assert f"{file}:4: " in shown.err
    assert VALUE not in shown.out + shown.err
