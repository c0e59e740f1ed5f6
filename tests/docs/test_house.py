"""The product keeps to the shape that `docs/architecture.md` promises."""

import house


def test_no_file_holds_more_than_one_concept_needs() -> None:
    assert house.too_long() == []


def test_no_class_name_means_two_things() -> None:
    assert house.class_names_twice(*house.ROOMS) == {}
