"""A woken class passes no Run that is ahead of it, even if the order or the Pods change before its turn."""

from kruntimes_core.testing.builders import NAMESPACE
from kruntimes_core.testing.harness import PODS
from tests.engine.scheduling_queue.holds_and_shares.schedulers import placed, submit
from tests.engine.scheduling_queue.wakeups.full_pods import behind_a_hold, filled


def change_pod(scheduler):
    """Change a label of py-0. Unlike the end of a Run, that wakes all classes at once."""
    scheduler.server.change(PODS, NAMESPACE, "py-0", {"metadata": {"labels": {"changed": "yes"}}})


def wake_classes(scheduler):
    """Wake the classes that the changes concern without trying them, as when other work goes first."""
    scheduler.observe()
    scheduler.engine.queue.unschedulable.flush_changes()


def with_a_run_between_two_equal_ones():
    """`gone` and `second` wait in one class, and `first` in another. The Pod can take only one of them."""
    scheduler = filled()
    for name, cpu in [("gone", 6), ("first", 5), ("second", 6)]:
        submit(scheduler, name, cpu)
    scheduler.settle()
    return scheduler


def test_a_short_run_behind_a_blocked_one_of_its_class_gets_a_held_pod_before_a_later_class():
    scheduler = behind_a_hold()
    submit(scheduler, "next-to-hold", 6)
    submit(scheduler, "long", 4, timeout=900)
    submit(scheduler, "short", 4, timeout=50)
    submit(scheduler, "later", 3, timeout=50)
    scheduler.settle()
    scheduler.end("gap")
    change_pod(scheduler)
    scheduler.observe()
    assert placed(scheduler) == ["short"]


def test_capacity_on_offer_goes_to_a_sleeping_class_that_has_become_the_first():
    scheduler = with_a_run_between_two_equal_ones()
    scheduler.end("py-0-8")
    wake_classes(scheduler)
    scheduler.delete("gone")
    assert placed(scheduler) == ["first"]


def test_capacity_that_grows_during_an_offer_goes_to_an_earlier_class_that_fits_now():
    scheduler = filled(cpus=(3, 5))
    submit(scheduler, "large", 8)
    submit(scheduler, "small", 3)
    scheduler.settle()
    scheduler.end("py-0-3")
    wake_classes(scheduler)
    scheduler.end("py-0-5")
    assert placed(scheduler) == ["large"]


def test_a_woken_class_whose_first_run_is_gone_moves_back_to_its_next_run():
    scheduler = with_a_run_between_two_equal_ones()
    scheduler.pod("py-1", runs=9, capacity={"cpu": "11"})
    wake_classes(scheduler)
    scheduler.delete("gone")
    assert placed(scheduler) == ["first", "second"]
