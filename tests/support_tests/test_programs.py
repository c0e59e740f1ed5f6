"""How the programs of the tests are downloaded and found, and what happens without them."""

import hashlib
import io
import json
import os
import tarfile
from pathlib import Path

import not_run
import pytest

from programs import HELM
from realcluster.__main__ import main
from realcluster.assets import KUBE_APISERVER, AssetsError, Package, Tool, cache, cached, locate
from realcluster.download import ensure


@pytest.fixture(autouse=True)
def _machine_without_programs(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in list(os.environ):
        if name.startswith("TEST_ASSET_") or name in ("CI", "KUBEBUILDER_ASSETS"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", str(tmp_path / "path"))


@pytest.fixture
def channel(tmp_path: Path) -> Path:
    """A conda channel in a folder. It has two versions of `server`, which depends on `node`."""
    folder, index = tmp_path / "channel" / "noarch", {}
    folder.mkdir(parents=True)
    for name, version, depends in (("server", "1", ["node"]), ("server", "2", ["node"]), ("node", "1", [])):
        about = {"name": name, "version": version, "build": "0", "build_number": 0, "depends": depends}
        about |= {"subdir": "noarch", "noarch": "generic"}
        files = {"info/index.json": json.dumps(about), "info/files": f"bin/{name}", f"bin/{name}": version}
        path = folder / f"{name}-{version}-0.tar.bz2"
        with tarfile.open(path, "w:bz2") as archive:
            for file, text in files.items():
                entry = tarfile.TarInfo(file)
                entry.size = len(text)
                archive.addfile(entry, io.BytesIO(text.encode()))
        index[path.name] = about | {"sha256": hashlib.sha256(path.read_bytes()).hexdigest()}
    (folder / "repodata.json").write_text(json.dumps({"info": {"subdir": "noarch"}, "packages": index}))
    return folder.parent


def program(path: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("#!/bin/sh\n")
    path.chmod(0o755)
    return path


@pytest.mark.parametrize(("dependencies", "files"), [(False, ["server"]), (True, ["node", "server"])])
def test_the_pinned_version_is_downloaded_once_and_its_dependencies_only_on_demand(
    channel: Path, capsys: pytest.CaptureFixture[str], dependencies: bool, files: list[str]
) -> None:
    tool = Tool("server", Package("server", "1", dependencies))
    ensure([tool], channel.as_uri())
    assert "server 1: ready" in capsys.readouterr().err
    assert cached(tool).read_text() == "1"
    assert sorted(os.listdir(cached(tool).parent)) == files
    ensure([tool], channel.as_uri())
    assert capsys.readouterr().err == ""


def test_a_failed_download_leaves_nothing_and_does_not_stop_the_others(
    channel: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (channel / "noarch" / "server-1-0.tar.bz2").write_text("damaged")
    server, node = Tool("server", Package("server", "1")), Tool("node", Package("node", "1"))
    ensure([server, node], channel.as_uri())
    assert "server 1: could not be downloaded: " in capsys.readouterr().err
    assert sorted(os.listdir(cache())) == ["downloads.lock", "node-1"]


def test_a_binary_that_the_user_chose_is_not_downloaded(
    channel: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("TEST_ASSET_NODE", str(program(tmp_path / "own")))
    ensure([Tool("node", Package("node", "1"))], channel.as_uri())
    assert not cache().exists()


def test_binaries_are_looked_for_in_order(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    assert locate(KUBE_APISERVER) is None
    assert program(tmp_path / "path" / "kube-apiserver") == locate(KUBE_APISERVER)
    assert program(cached(KUBE_APISERVER)) == locate(KUBE_APISERVER)
    monkeypatch.setenv("KUBEBUILDER_ASSETS", str(tmp_path / "bin"))
    assert program(tmp_path / "bin" / "kube-apiserver") == locate(KUBE_APISERVER)
    # That folder has only the three binaries of envtest.
    assert program(cached(HELM)) == locate(HELM)
    monkeypatch.setenv("TEST_ASSET_KUBE_APISERVER", str(tmp_path / "own"))
    assert program(tmp_path / "own") == locate(KUBE_APISERVER)


def test_a_chosen_binary_that_does_not_exist_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(AssetsError, match=r"^TEST_ASSET_HELM leads to .*gone, .*: correct or unset"):
        locate(HELM, {"TEST_ASSET_HELM": str(tmp_path / "gone")})


def test_a_missing_program_skips_its_tests_but_fails_under_ci(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("realcluster.__main__.ensure", lambda _: None)
    assert main() == 0
    with pytest.raises(pytest.skip.Exception, match=r"^no helm: .*conda-forge, or set TEST_ASSET_HELM"):
        HELM.need()
    monkeypatch.setenv("CI", "true")
    assert main() == 1
    with pytest.raises(AssetsError, match=r"^no helm"):
        HELM.need()


def test_tox_ends_with_the_tests_that_did_not_run() -> None:
    assert "NOT RUN: the tests on a real API server: no kube-apiserver: " in "".join(not_run.not_run())
    assert "the tests of the chart" in "".join(not_run.not_run())
    program(cached(HELM))
    assert "the tests of the chart" not in "".join(not_run.not_run())


def test_tox_says_when_the_kernel_refuses_a_socket_filter(monkeypatch) -> None:
    def refuse(*_):
        raise PermissionError

    monkeypatch.setattr("socket.socket.setsockopt", refuse)
    assert "NOT RUN: the test of a vanished API server" in "".join(not_run.not_run())
