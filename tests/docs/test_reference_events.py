"""What operators look up about Events is what the code sends."""

from kruntimes_core.cluster.event_recorder.event import CONTROLLER, EventLane, EventOutcome, EventReason
from tests.docs.pages import first_column, page, rows

EVENTS = page("docs/reference/metrics-and-events.md")


def test_the_reasons_are_a_closed_set_with_type_and_action() -> None:
    said = [row[:3] for row in rows(EVENTS.section("Event reasons"))]
    assert said == [[one.value, one.type, one.action] for one in EventReason]


def test_the_reporting_controller_is_documented() -> None:
    assert f"`reportingController` is `{CONTROLLER}`" in EVENTS.text


def test_the_outcomes_are_those_that_are_counted() -> None:
    assert first_column(EVENTS.section("outcome")) == [one.value for one in EventOutcome]


def test_every_event_lane_is_documented_under_event_metrics() -> None:
    assert all(f"`{lane.value}`" in EVENTS.section("Event metrics") for lane in EventLane)
