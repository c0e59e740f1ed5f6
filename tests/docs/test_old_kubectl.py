"""What we tell users to give to kubectl can also be read by its versions before 1.33.

These take any input that begins with a brace for JSON, and fail if it is YAML in flow style.
"""

import json
import re
import shlex

import pytest

from tests.docs.pages import ROOT, all_pages

TEXTS = [
    *(page.path for page in all_pages()),
    *sorted((ROOT / "deploy").rglob("*.md")),
    *sorted((ROOT / "deploy" / "chart" / "templates").glob("*.t*")),
    *sorted((ROOT / "kruntimes_core").rglob("*.py")),
    *sorted((ROOT / "plugins").glob("*/src/**/*.py")),
]
_QUOTED = r"""('\s*\{[^']*'|"\s*\{(?:\\.|[^"\\])*")"""
_WORDS = (rf"{_QUOTED}[\s\\]*\|[\s\\]*kubectl", rf"kubectl.*<<< *{_QUOTED}")
_HERE_DOCUMENT = r"""(?m)^(?=.*kubectl).*<<-? *['"]?(\w+).*\n(\s*\{(?s:.*?))^\s*\1$"""


def unreadable_inputs(text: str) -> list[str]:
    """Return each standard input of kubectl in the text that begins with a brace, but is not JSON."""
    if "kubectl" not in text:
        return []
    inputs = [shlex.split(word)[0] for pattern in _WORDS for word in re.findall(pattern, text)]
    inputs += [document for _, document in re.findall(_HERE_DOCUMENT, text)]
    return [one for one in inputs if not is_json(one)]


def is_json(text: str) -> bool:
    try:
        json.loads(text)
    except json.JSONDecodeError:
        return False
    return True


def test_each_input_of_kubectl_that_begins_with_a_brace_is_json() -> None:
    assert [(path, one) for path in TEXTS for one in unreadable_inputs(path.read_text())] == []


def test_each_manifest_that_begins_with_a_brace_is_json() -> None:
    manifests = [block.text for page in all_pages() for block in page.blocks if block.language == "yaml"]
    manifests += [path.read_text() for path in (ROOT / "deploy").glob("*/*.yaml")]
    braced = [text for text in manifests if text.lstrip().startswith("{") and "apiVersion" in text]
    assert [text for text in braced if not is_json(text)] == []


@pytest.mark.parametrize(
    "command",
    [
        "echo 'INPUT' | kubectl apply -f -",
        "printf '%s' 'INPUT' |\n  kubectl apply -f -",
        "kubectl apply -f - <<< 'INPUT'",
        "kubectl apply -f - <<'END'\nINPUT\nEND",
        "cat <<END | kubectl apply -f -\nINPUT\nEND",
    ],
)
def test_the_search_finds_flow_style_and_accepts_json_and_block_style(command: str) -> None:
    assert unreadable_inputs(command.replace("INPUT", "{kind: Pod}"))
    assert not unreadable_inputs(command.replace("INPUT", '{"kind": "Pod"}'))
    assert not unreadable_inputs(command.replace("INPUT", "metadata: {name: a}"))
