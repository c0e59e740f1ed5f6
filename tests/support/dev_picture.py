"""Takes the README's picture from a real `kruntimes dev --demo`: `python tests/support/dev_picture.py`."""

import io
import re
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.text import Text

from devcluster import on_terminal, plain

PICTURE = Path(__file__).parents[2] / "docs" / "images" / "dev.svg"
_COLUMNS = 90


def _busy_frame(shown: str) -> str:
    """A whole frame in which Runs have ended and one waits. Erased lines separate the frames."""
    frames = shown.split("\x1b[2K")[:-1]
    wanted = ("Pending", "Succeeded", "waiting for", "→")
    return next((one for one in frames if all(word in plain(one) for word in wanted)), "")


if __name__ == "__main__":
    with TemporaryDirectory() as home, on_terminal(Path(home), "--demo", columns=_COLUMNS) as dev:
        shown = dev.out.wait(lambda text: bool(_busy_frame(text)))
    introduction = shown.partition("\x1b[?25l")[0]
    console = Console(file=io.StringIO(), width=_COLUMNS, record=True)
    console.print(Text.from_ansi((introduction + _busy_frame(shown)).replace("\r", "")))
    picture = console.export_svg(title="kruntimes dev --demo", unique_id="dev")
    # An image may not fetch fonts.
    PICTURE.write_text(re.sub(r"(?s)@font-face \{.*?\}\s*", "", picture))
