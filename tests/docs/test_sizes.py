"""No file of the product is too long, and no class name has two meanings."""

import sizes


def test_no_file_holds_more_than_one_concept_needs() -> None:
    assert sizes.too_long() == []


def test_no_class_name_means_two_things() -> None:
    assert sizes.class_names_twice(*sizes.PACKAGES) == {}
