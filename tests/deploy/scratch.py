"""Builds an image without a container engine: the commands of a Dockerfile, in a folder in place of `/`.

What this cannot show: the base image (this Python stands for it), a build in a clean system, and layers.
"""

import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.deploy.dockerfile import Instruction, expand, instructions, stages
from tests.deploy.image import BuildError, Image


class Parts:
    """The image settings that the instructions of a stage have made so far."""

    def __init__(self, image: Image) -> None:
        self._root = image.root
        self._variables = dict(image.variables)
        self._labels = dict(image.labels)
        self._user, self._entry_point, self._command = image.user, image.entry_point, image.command
        self.folder = "/"
        self.arguments: set[str] = set()

    def take(self, one: Instruction) -> None:
        """Apply an instruction that changes no file. An unknown instruction is an error."""
        match one.name:
            case "ENV":
                self._variables.update(one.pairs)
            case "ARG":
                self.arguments.update(one.words)
            case "LABEL":
                self._labels.update(one.pairs)
            case "WORKDIR":
                self.folder = one.value
                (self._root / one.value.lstrip("/")).mkdir(parents=True, exist_ok=True)
            case "USER":
                self._user = one.value
            case "ENTRYPOINT":
                self._entry_point = tuple(one.words)
            case "CMD":
                self._command = tuple(one.words)
            case "EXPOSE":
                pass
            case _:
                raise BuildError(f"{one.name}: not known here: add it to tests/deploy/scratch.py")

    def image(self) -> Image:
        """The image as it is now."""
        return Image(self._root, self._variables, self._user, self._entry_point, self._command, self._labels)


class Builder:
    """One build: a Dockerfile, a context, arguments, and what is known of the images that it starts from."""

    def __init__(
        self, context: Path, root: Path, arguments: Mapping[str, str], known: Mapping[str, Image]
    ) -> None:
        """root: where the image will be; paths in it are those of its build. known: by their names."""
        self._context = context
        self._root = root
        self._arguments = arguments
        self._known = known
        self._finished: dict[str, Path] = {}

    def build(self, dockerfile: Path) -> Image:
        """Carry out every stage; gives the image of the last one. Raises `BuildError`."""
        defaults = {
            name: value for one in instructions(dockerfile) if one.name == "ARG" for name, value in one.pairs
        }
        self._arguments = {**defaults, **self._arguments}
        image = Image(self._root)
        for number, stage in enumerate(stages(dockerfile)):
            if number:
                self._set_aside(f"stage-{number - 1}")
            image = self._stage(stage)
            name = stage[0].value.partition(" AS ")[2]
            self._finished[name] = self._root.with_name(f"{self._root.name}-stage-{number}")
        return image

    # Inside

    def _set_aside(self, name: str) -> None:
        """Only what the next stage copies is in it, at the path where it was made."""
        self._root.rename(self._root.with_name(f"{self._root.name}-{name}"))

    def _stage(self, stage: Sequence[Instruction]) -> Image:
        name = expand(stage[0].value.partition(" AS ")[0], self._arguments)
        known = self._known.get(name)
        image = known.copied_to(self._root) if known is not None else Image(self._root)
        self._root.mkdir(exist_ok=True)
        parts = Parts(image)
        for one in stage[1:]:
            self._carry_out(one, parts)
        return parts.image()

    def _carry_out(self, one: Instruction, parts: Parts) -> None:
        if one.name == "RUN":
            self._run(one, parts)
        elif one.name == "COPY":
            self._copy(one, parts.folder)
        else:
            parts.take(one)

    def _run(self, one: Instruction, parts: Parts) -> None:
        if 'get_path("stdlib")' in one.value:
            return  # This machine's Python stands for the base, and a test must not change it.
        image, mounted = parts.image(), []
        for _, mount in one.flags:
            settings = dict(part.split("=", 1) for part in mount.split(","))
            target = image.path(settings["target"])
            _copy(self._context / settings["source"], target)
            mounted.append(target)
        declared = {name: value for name, value in self._arguments.items() if name in parts.arguments}
        image.shell(one.value, declared, image.path(parts.folder))
        for target in mounted:
            shutil.rmtree(target) if target.is_dir() else target.unlink()

    def _copy(self, one: Instruction, folder: str) -> None:
        *sources, target = one.words
        place, stage = self._root / (Path(folder) / target).relative_to("/"), one.flag("from")
        for source in sources:
            if stage is not None:
                _move(self._finished[stage] / source.lstrip("/"), place)
            else:
                whole = (self._context / source).is_dir()
                _copy(self._context / source, place if whole else place / Path(source).name)


def _move(source: Path, target: Path) -> None:
    """Move instead of copying, because built files contain their own path."""
    target.parent.mkdir(parents=True, exist_ok=True)
    if target.is_dir():
        target.rmdir()
    source.rename(target)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
    else:
        shutil.copyfile(source, target)
