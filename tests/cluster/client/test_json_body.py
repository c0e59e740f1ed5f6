"""Whatever an API server stores is read, and what is not JSON is refused."""

import json
from math import inf

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from kruntimes_core.cluster.client.json_body import read_json

DEEP = b'{"a":[' * 5_000 + b'"]}"' + b"]}" * 5_000
TEXTS = st.text(st.sampled_from('[]{}"\\ud8c0,\n\N{GRINNING FACE}'))
VALUES = st.recursive(
    st.none() | st.integers() | TEXTS,
    lambda inner: st.lists(inner) | st.dictionaries(TEXTS, inner),
    max_leaves=8,
)


@seed(1)
@given(VALUES, st.booleans())
def test_values_next_to_a_deeply_nested_value_are_unchanged(value, escaped):
    text = json.dumps(value, ensure_ascii=escaped).encode()
    deep = b"[" * 250 + text + b"]" * 250
    before, _, between, _, after = read_json(b"[%b]" % b",".join([text, deep, text, deep, text]))
    assert before == between == after == value


def test_a_deep_value_keeps_its_first_hundred_levels():
    assert json.dumps(read_json(b"[" * 10_000 + b"]" * 10_000)) == "[" * 100 + "null" + "]" * 100


@pytest.mark.parametrize(
    ("text", "value"),
    [
        (rb'"a\ud800b"', "a\ufffdb"),
        (rb'{"\uDC00\ud83d\ude00\ud83d":1}', {"\ufffd\N{GRINNING FACE}\ufffd": 1}),
        (rb'"\\ud800\udfff"', "\\ud800\ufffd"),
        (b'"a\xff"', "a\ufffd"),
        (b"[7,-" + b"9" * 100_000 + b"]", [7, -inf]),
    ],
    ids=["half a pair", "halves around a pair", "escaped backslash", "not UTF-8", "long number"],
)
def test_what_python_cannot_represent_is_replaced(text, value):
    assert read_json(text) == value


@pytest.mark.parametrize(
    "text",
    [b"", b"<html>", b"[1]]", b"][", DEEP[:-1], DEEP[:20_000], b'"' + b'\\"' * 500_000 + b"\\"],
    ids=["empty", "page", "closed twice", "reversed", "cut at the end", "cut inside", "open string"],
)
def test_what_is_not_json_is_refused(text):
    with pytest.raises(ValueError, match=r"Expecting|brackets|Unterminated"):
        read_json(text)
