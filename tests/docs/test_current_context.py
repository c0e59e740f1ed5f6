"""The manual's commands do not act on the current context by mistake."""

import re
import subprocess

from parsing import refusal_of_drain

from tests.docs.pages import ROOT, all_pages, page


def refused_drains(text):
    lines = re.findall(r"kruntimes drain [^`\n]* -- [^`\n]+", text.replace("\\\n", ""))
    assert lines
    return [line for line in lines if refusal_of_drain(line, {})]


def test_no_drain_of_the_manual_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    paths = [ROOT / "deploy/chart/templates/NOTES.txt", *(one.path for one in all_pages())]
    assert refused_drains("".join(path.read_text() for path in paths)) == []
    assert refused_drains("Run `kruntimes drain py -n team-a -- kubectl delete pod py-0 -n team-b`.")


def test_kubectl_gets_the_kubeconfig_of_the_tutorial_even_if_its_folder_is_missing(tmp_path):
    (block,) = (one.text for one in page("docs/getting-started.md").blocks if "kubectl patch" in one.text)
    script = f'kubectl() {{ echo "$KUBECONFIG"; }}\n{block}'
    variables = {"HOME": str(tmp_path), "KUBECONFIG": "production"}
    done = subprocess.run(
        ["/bin/sh", "-c", script], env=variables, capture_output=True, text=True, check=True
    )
    assert set(done.stdout.splitlines()) == {f"{tmp_path}/kruntimes-tutorial/dev.kubeconfig"}
