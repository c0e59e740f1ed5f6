"""The kubeconfig of `dev` exists only while the cluster runs, and never overwrites an unrelated file."""

import errno
import fcntl
import os
import pwd
import stat
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from kruntimes_core.dev.kubeconfig import default_path, kubeconfig
from kruntimes_core.model.messages import InputError

URL = "http://127.0.0.1:4711"


def test_the_kubeconfig_points_to_the_server_and_is_removed_at_exit(tmp_path: Path) -> None:
    path = tmp_path / "new" / "config"
    with kubeconfig(path, URL):
        config = yaml.safe_load(path.read_text())
        assert config["clusters"][0]["cluster"]["server"] == URL
        assert config["current-context"] == config["contexts"][0]["name"]
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert list(path.parent.iterdir()) == []


def test_a_file_of_somebody_else_is_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text("apiVersion: v1\nkind: Config\n")
    with pytest.raises(InputError, match="config is not from kruntimes dev: remove it, or choose"):
        kubeconfig(path, URL).__enter__()
    assert path.read_text() == "apiVersion: v1\nkind: Config\n"


def test_an_empty_file_is_overwritten(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.touch()
    with kubeconfig(path, URL):
        assert URL in path.read_text()


@pytest.mark.parametrize("kind", ["device", "pipe"])
def test_a_device_or_pipe_is_refused_and_not_replaced(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "config"
    if kind == "pipe":
        os.mkfifo(path)
    else:
        path.symlink_to("/dev/null")
    with pytest.raises(InputError, match="config is not a regular file: choose another"):
        kubeconfig(path, URL).__enter__()
    assert path.exists()


def test_a_leftover_dev_kubeconfig_is_replaced(tmp_path: Path) -> None:
    path, former = tmp_path / "config", tmp_path / "former"
    with kubeconfig(former, "http://127.0.0.1:1"):
        path.write_bytes(former.read_bytes())
    with kubeconfig(path, URL):
        assert URL in path.read_text()


@pytest.mark.parametrize("how", ["replaced", "written into"])
def test_a_kubeconfig_that_was_overwritten_meanwhile_is_not_removed(tmp_path: Path, how: str) -> None:
    path = tmp_path / "config"
    with kubeconfig(path, URL):
        if how == "replaced":
            path.unlink()
        path.write_text("kind: Config\n")
    assert path.read_text() == "kind: Config\n"


def test_the_kubeconfig_of_a_running_dev_is_not_replaced(tmp_path: Path) -> None:
    path = tmp_path / "config"
    with kubeconfig(path, URL):
        for _ in range(2):
            with pytest.raises(InputError, match="belongs to another kruntimes dev that is still running: "):
                kubeconfig(path, "http://127.0.0.1:1").__enter__()
        assert URL in path.read_text()
        assert list(tmp_path.iterdir()) == [path]
    with kubeconfig(path, "http://127.0.0.1:1"):
        assert "http://127.0.0.1:1" in path.read_text()


def test_the_kubeconfig_of_a_killed_dev_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "config"
    serve = f"with kubeconfig(Path({str(path)!r}), {URL!r}): os.kill(os.getpid(), 9)"
    imports = "import os; from pathlib import Path; from kruntimes_core.dev.kubeconfig import kubeconfig"
    killed = subprocess.run([sys.executable, "-c", f"{imports}\n{serve}"], check=False, timeout=50)
    assert killed.returncode == -9
    assert URL in path.read_text()
    with kubeconfig(path, "http://127.0.0.1:1"):
        assert "http://127.0.0.1:1" in path.read_text()
    assert not path.exists()


def test_without_file_locks_the_last_writer_owns_the_kubeconfig(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def none(*_: object) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "flock", none)
    path = tmp_path / "config"
    with kubeconfig(path, URL):
        other = kubeconfig(path, "http://127.0.0.1:1")
        other.__enter__()
    assert "http://127.0.0.1:1" in path.read_text()
    other.__exit__(None, None, None)
    assert not path.exists()


def test_an_unwritable_path_is_an_input_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(InputError, match=r"cannot write the kubeconfig .*: choose another --kubeconfig-out"):
        kubeconfig(tmp_path / "file" / "config", URL).__enter__()


@pytest.mark.parametrize(
    ("environment", "folder"),
    [
        ({"XDG_RUNTIME_DIR": "/run/user/1", "XDG_CACHE_HOME": "/c"}, Path("/run/user/1")),
        ({"XDG_CACHE_HOME": "/c"}, Path("/c")),
        ({"XDG_RUNTIME_DIR": ""}, Path.home() / ".cache"),
        ({"XDG_RUNTIME_DIR": "here", "XDG_CACHE_HOME": "/c"}, Path("/c")),
        ({"XDG_RUNTIME_DIR": "here", "XDG_CACHE_HOME": "there"}, Path.home() / ".cache"),
    ],
)
def test_the_default_path_is_in_the_users_runtime_or_cache_folder(
    environment: dict[str, str], folder: Path
) -> None:
    assert default_path(7, environment) == folder / "kruntimes" / "dev-7.kubeconfig"


def test_without_a_home_folder_the_error_asks_for_kubeconfig_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("HOME", raising=False)
    monkeypatch.setattr(pwd, "getpwuid", lambda _: {}[_])
    with pytest.raises(InputError, match="no home folder for the kubeconfig: give --kubeconfig-out"):
        default_path(7, {})


@pytest.mark.parametrize("raised", [OSError(28, "No space left on device"), KeyboardInterrupt()])
def test_a_failed_write_leaves_no_file(
    raised: BaseException, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise raised

    monkeypatch.setattr(os, "replace", full)
    with pytest.raises((InputError, KeyboardInterrupt)):
        kubeconfig(tmp_path / "config", URL).__enter__()
    assert list(tmp_path.iterdir()) == []
