"""Turns the bytes of a trace into lines. It handles gzip, encodings and limits before any row is parsed."""

import codecs
import gzip
import io
import json
import sys
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from pathlib import Path
from typing import BinaryIO, TextIO, cast

from kruntimes_core.model.messages import InputError, counted
from kruntimes_core.simulation.workload import MOST_RUNS

MOST_BYTES = 1 << 30
HEAD_LINES = 200
"""How many lines may stand above the first row."""
_CHUNK_BYTES = 1 << 20
_GZIP = b"\x1f\x8b"
_NOT_TEXT = "this is not text: it has a null byte: save a table as CSV, and unpack an archive"


class TraceFile:
    """A text file within the limits. It is kept compressed, so a gzip bomb is never unpacked into memory."""

    def __init__(self, path: str) -> None:
        """Read a file, or standard input if the path is `-`. Raise `InputError` if it is unusable."""
        self.name = "<stdin>" if path == "-" else path
        self.notes: list[str] = []
        self.line_ends = 0
        try:
            if path == "-":
                self._content = self._read(sys.stdin.buffer)
            else:
                with Path(path).open("rb") as file:
                    self._content = self._read(file)
        except (OSError, ValueError) as error:
            why = str(getattr(error, "strerror", None) or error).lower()
            raise InputError(f"cannot read {path!r}: {why}: name a trace, or - for standard input") from error
        try:
            if self._content.startswith(_GZIP):
                for _ in self._checked(_read_chunks(self._unpacked())):
                    pass
            self._encoding = self._find_encoding()
        except (OSError, EOFError, zlib.error) as error:
            raise InputError(f"{self.name} is a damaged or incomplete gzip file: copy it again") from error
        self.head = list(islice(self.lines(), HEAD_LINES))
        """The first lines."""

    def lines(self) -> TextIO:
        """Open the text at its start. Line endings are not translated."""
        return io.TextIOWrapper(self._unpacked(), self._encoding, newline="")

    def note(self, text: str) -> None:
        """Tell the user what was ignored or assumed."""
        self.notes.append(f"{self.name}: {text}")

    def note_lines(self, text: str, lines: Sequence[int], what: str = "line") -> None:
        """Add a note on some lines, if there are any. `{}` in the text stands for how many they are."""
        if lines:
            self.note(f"{text.format(counted(len(lines), what))} (first on line {lines[0]})")

    def check_rows(self, number: int) -> None:
        """Raise `InputError` if a trace cannot have that many rows."""
        if number > MOST_RUNS:
            raise InputError(f"{self.name} has more than {MOST_RUNS:,} rows: simulate a part of it")

    def _unpacked(self) -> BinaryIO:
        stream = io.BytesIO(self._content)
        return cast("BinaryIO", gzip.GzipFile(fileobj=stream)) if self._content.startswith(_GZIP) else stream

    def _read(self, stream: BinaryIO) -> bytes:
        chunks = _read_chunks(stream)
        first = next(chunks)
        check = self._bounded if first.startswith(_GZIP) else self._checked
        return b"".join(check(chain([first], chunks)))

    def _bounded(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the chunks, and raise `InputError` once they exceed `MOST_BYTES`."""
        size = 0
        for chunk in chunks:
            size += len(chunk)
            if size > MOST_BYTES:
                raise InputError(f"{self.name} has more than {MOST_BYTES >> 30} GiB: simulate a part of it")
            yield chunk

    def _checked(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the chunks and count `line_ends`. Raise `InputError` unless they are text within limits."""
        line_feeds = carriage_returns = 0
        for number, chunk in enumerate(self._bounded(chunks)):
            if number == 0:
                decoder = codecs.getincrementaldecoder(json.detect_encoding(chunk))("replace")
            text = decoder.decode(chunk)
            if "\0" in text:
                line = 1 + line_feeds + text.count("\n", 0, text.index("\0"))
                raise InputError(f"{self.name}:{line}: {_NOT_TEXT}")
            if len(chunk) == _CHUNK_BYTES and "\n" not in text and "\r" not in text:
                raise InputError(f"{self.name}:{line_feeds + 1}: the line is longer than 1 MiB: name a trace")
            line_feeds += text.count("\n")
            carriage_returns += 0 if line_feeds else text.count("\r")
            self.line_ends = max(line_feeds, carriage_returns)
            self.check_rows(self.line_ends - HEAD_LINES)
            yield chunk

    def _find_encoding(self) -> str:
        """Return the encoding that the first bytes show, or else UTF-8, or else Windows-1252.

        A statistical detector will not do, because it takes some valid UTF-8, such as `€5`, for Windows-1252.
        """
        encoding = json.detect_encoding(self._unpacked().read(4))
        line = self._undecodable_line(encoding)
        if line is None:
            return encoding
        if encoding != "utf-8" or self._undecodable_line("cp1252") is not None:
            name = encoding.removesuffix("-sig").upper()
            raise InputError(f"{self.name}:{line}: this is not valid {name}: save the file as UTF-8")
        self.note(f"line {line} is not UTF-8, so the file is read as Windows-1252")
        return "cp1252"

    def _undecodable_line(self, encoding: str) -> int | None:
        decoder = codecs.getincrementaldecoder(encoding)()
        line = 1
        for chunk in _read_chunks(self._unpacked()):
            try:
                line += decoder.decode(chunk, final=len(chunk) < _CHUNK_BYTES).count("\n")
            except UnicodeDecodeError as error:
                return line + error.object.count(b"\n", 0, error.start)
        return None


def _read_chunks(stream: BinaryIO) -> Iterator[bytes]:
    """Read a stream in chunks. Stop after the first short one, so that Ctrl-D ends a terminal's input."""
    chunk = stream.read(_CHUNK_BYTES)
    while len(chunk) == _CHUNK_BYTES:
        yield chunk
        chunk = stream.read(_CHUNK_BYTES)
    yield chunk
