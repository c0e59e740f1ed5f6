"""A declared secret is masked however a message spells it, and the rest of the message stays."""

import json
from urllib.parse import quote, quote_plus

import pytest

from kruntimes_core.framework.runtime.plugin_calls import describe
from kruntimes_core.model.declared_secrets import MASK, declare_secrets, without_secrets

LONG = "".join(f"{number:03}x" for number in range(75))


@pytest.mark.parametrize(
    "spell",
    [
        str,
        str.strip,
        repr,
        json.dumps,
        quote,
        quote_plus,
        lambda secret: repr(secret.encode()),
        lambda secret: repr(f'"{secret}"'),
        lambda secret: repr(ValueError(repr(secret))),
    ],
)
@pytest.mark.parametrize("secret", ["zq-7\n", " zq\\ä /7", "zq'\t7", "zq-1\r\nzq-2\n", f"zq{LONG}"])
def test_no_spelling_of_a_secret_is_shown(secret, spell):
    declare_secrets([secret])
    shown = without_secrets(f"before {spell(secret)} after")
    assert "zq" not in shown
    assert MASK in shown
    assert shown.startswith("before ")
    assert shown.endswith(" after")


def test_what_a_library_leaves_of_a_long_secret_is_masked():
    declare_secrets([LONG])
    assert without_secrets(f"got {LONG[:16]}...{LONG[-24:]}, twice") == f"got {MASK}...{MASK}, twice"


def test_the_limit_on_a_line_leaves_no_start_of_a_secret():
    declare_secrets([f"zq{LONG}"])
    assert "zq" not in describe(ValueError(f"{'.' * 480}zq{LONG}"))


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("laqwzx qwzx2 \\nlaqwzx", "laqwzx qwzx2 \\nlaqwzx"),
        ("qwzx, key_qwzx=qwzx", "*, key_*=*"),
        (r"\nqwzx \x00qwzx \u00e4qwzx \U0001f60aqwzx %3Dqwzx", r"\n* \x00* \u00e4* \U0001f60a* %3D*"),
        ("\x1b[1;31mqwzx", "\x1b[1;31m*"),
        ("aqwzy4711b", "a*b"),
    ],
)
def test_a_short_secret_is_masked_only_as_a_whole_word(text, shown):
    declare_secrets(["qwzx", "qwzy4711"])
    assert without_secrets(text) == shown.replace("*", MASK)


def test_an_empty_or_very_short_secret_garbles_no_message():
    declare_secrets(["", "\n", "the"])
    assert without_secrets("the line\n") == "the line\n"
