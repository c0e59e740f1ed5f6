"""A reader who types what a page says at a cluster."""

import json
import shlex
import shutil
import subprocess
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

import yaml

from deployment.chart import PLACEHOLDER, REGISTRY, Object
from tests.deploy.image import Image
from tests.deploy.scratch import Builder
from tests.docs.pages import ROOT, Block, blocks_of, page
from tests.docs.shell import typed

ROLE = "on a cluster"
GUIDE = page("docs/operate/replace-the-go-scheduler.md")
INSTALL, MONITOR, UPGRADE = (page(f"docs/operate/{name}.md") for name in ("install", "monitor", "upgrade"))
GUARD = page("docs/operate/guard.md")
COMPANY = page("docs/operate/competing-runs.md")
SHIPPING = page("docs/operate/ship-plugins.md")
REFERENCE = page("docs/reference/scheduler.md")
PLATFORM_CHART = Path(__file__).with_name("data") / "platform-chart"
RULE = Path("docs/examples/one-at-a-time/one_at_a_time.py")
"""The README's plugin. The reader's checkout has a copy, which a test may change."""
LABEL_POLICY = Path("docs/examples/tenant-label-policy.yaml")
ROLLBACK = "--rollback-on-failure"
_PAUSE_SECONDS = 0.3


def follow(blocks: Iterable[Block], environment: dict[str, str], folder: Path) -> None:
    """Write the files and run the commands of these blocks, in a checkout below `folder`.

    The cluster must have no controllers: a rollout for which Helm waits is reported as complete at once.
    """
    checkout = folder / "checkout"
    if not checkout.exists():
        checkout.mkdir()
        (checkout / "deploy").symlink_to(ROOT / "deploy")
        shutil.copytree(ROOT / RULE.parent, checkout / RULE.parent)
        (checkout / LABEL_POLICY).symlink_to(ROOT / LABEL_POLICY)
        (checkout / PLATFORM_CHART.name).symlink_to(PLATFORM_CHART)
    for block in blocks:
        if block.role == "write":
            target = checkout / block.target
            target.parent.mkdir(exist_ok=True)
            target.write_text(_with_own_registry(block.text))
        if block.role == "set in":
            target = checkout / block.target
            before = yaml.safe_load(target.read_text()) if target.exists() else {}
            target.write_text(yaml.safe_dump(before | yaml.safe_load(_with_own_registry(block.text))))
        if block.role == ROLE:
            _type(block, checkout, environment)


def _with_own_registry(values: str) -> str:
    return values.replace(f"repository: {PLACEHOLDER}/", f"repository: {REGISTRY}/")


def make_wheels(checkout: Path, image: Image, plugin: Path = ROOT / "docs/examples/zone-spread") -> Path:
    """Run the script of "Pin plugins by hash" in the image, and return the folder that it fills."""
    shutil.copytree(plugin, checkout / "my-plugin")
    *_, shell, _, flags, script = shlex.split(
        blocks_of(REFERENCE.section("Pin plugins by hash"))[0].text.replace("\\\n", "")
    )
    image.shell(shlex.join([shell, flags, script]), {}, checkout)
    return checkout / "extra"


def build_with_plugins(checkout: Path, base: Image, root: Path) -> tuple[str, Image]:
    """Carry out the manual's `docker build` without a container engine; gives the tag and the image."""
    (commands,) = blocks_of(REFERENCE.section("An image of your own"))
    build, push = commands.text.replace("\\\n", "").splitlines()
    _, _, *words, context = shlex.split(build)
    options = dict(zip(words[::2], words[1::2], strict=True))
    assert push == f"docker push {options['--tag']}"
    name, value = options["--build-arg"].split("=")
    assert f"docker push {value.partition('@')[0]}\n" in INSTALL.section("Build the image")
    builder = Builder(checkout / context, root, {name: value}, {value: base})
    return options["--tag"], builder.build(ROOT / options["--file"])


def _type(block: Block, folder: Path, environment: dict[str, str]) -> None:
    line = f"/bin/bash -euc {shlex.quote(block.text)} < /dev/null"
    with _rollouts_succeed(environment) if ROLLBACK in block.text else nullcontext():
        printed, status = typed([line, "echo $?"], folder, environment)
    assert status == "0\n", f"{block.text}{printed}"


@contextmanager
def _rollouts_succeed(environment: dict[str, str]) -> Iterator[None]:
    """Report each Deployment as rolled out, because Helm waits for that and no controller runs here."""
    ended = threading.Event()

    def kubectl(*arguments: str) -> bytes:
        return subprocess.check_output(["/usr/bin/env", "kubectl", *arguments], env=environment)

    def report() -> None:
        while not ended.wait(_PAUSE_SECONDS):
            for one in json.loads(kubectl("get", "deployments", "--all-namespaces", "-o=json"))["items"]:
                metadata = one["metadata"]
                if one["status"].get("observedGeneration") != metadata["generation"]:
                    where = (metadata["name"], f"--namespace={metadata['namespace']}", "--subresource=status")
                    # Helm may have deleted the Deployment since the list.
                    with suppress(subprocess.CalledProcessError):
                        kubectl("patch", "deployment", *where, f"--patch={json.dumps(_rolled_out(one))}")

    with ThreadPoolExecutor(1) as executor:
        reporting = executor.submit(report)
        try:
            yield
        finally:
            ended.set()
        reporting.result()


def _rolled_out(deployment: Object) -> Object:
    counts = ("replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
    conditions = [
        {"type": "Available", "status": "True"},
        {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"},
    ]
    status = {"observedGeneration": deployment["metadata"]["generation"], "conditions": conditions}
    return {"status": status | dict.fromkeys(counts, deployment["spec"]["replicas"])}
