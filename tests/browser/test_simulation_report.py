"""The file of `kruntimes simulate --html` in a browser."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, expect

from kruntimes_core.cli.main import main
from tests.browser.accessibility import check_accessible

MARKUP = "</script><img src=x onerror=alert(1)>'\""
BLUE_PIXELS = """([red, green, blue]) => [...document.querySelectorAll('canvas')].every(canvas => {
    const {data} = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
    const near = (at, value) => Math.abs(data[at] - value) < 4;
    return data.some((_, at) => at % 4 == 0 && near(at, red) && near(at + 1, green) && near(at + 2, blue));
})"""


def test_the_charts_are_drawn_from_the_one_file(browser: Browser, tmp_path: Path) -> None:
    trace, report = tmp_path / "runs.tsv", tmp_path / "report.html"
    rows = [f"run-{number}\t0\t600\t1\tteam-{number}" for number in range(20)] + [f"{MARKUP}\t0\t1\t9\ta"]
    trace.write_text("\n".join(["name\tarrival\tduration\trequest.cpu\tlabel.tenant", *rows]))
    assert main(["simulate", "--trace", str(trace), "--pods", "1", "--html", str(report)]) == 1
    requests: list[str] = []
    said: list[str] = []
    with browser.new_context(color_scheme="light", viewport={"width": 1280, "height": 900}) as context:
        page = context.new_page()
        page.on("request", lambda request: requests.append(request.url))
        page.on("pageerror", lambda error: said.append(str(error)))
        page.on("console", lambda line: said.append(line.text) if line.type == "error" else None)
        page.goto(report.as_uri())
        expect(page.locator("canvas")).to_have_count(4)
        page.wait_for_function(BLUE_PIXELS, arg=[0x1A, 0x5B, 0xC7])
        expect(page.get_by_role("region", name="Runs never placed")).to_contain_text(MARKUP)
        # In the middle of the fifty minutes, twelve of the twenty Runs have started.
        page.locator(".u-over").first.hover()
        expect(page.locator(".u-legend").first).to_contain_text("peak8mean8never placed1")
        check_accessible(page, "simulation-light")

        # Zooming the queue to its first tenth zooms the other charts, and a double click undoes it.
        queue, cpu = page.locator(".u-over").first, page.locator(".u-over").nth(1)
        queue.drag_to(queue, source_position={"x": 1, "y": 50}, target_position={"x": 90, "y": 50})
        cpu.hover()
        expect(page.locator(".u-legend").nth(1)).to_contain_text("time2m")
        cpu.dblclick()
        queue.hover()
        expect(page.locator(".u-legend").first).to_contain_text("peak8mean8")

        page.emulate_media(color_scheme="dark")
        page.set_viewport_size({"width": 360, "height": 640})
        page.wait_for_function(BLUE_PIXELS, arg=[0x7A, 0xB5, 0xFF])
        page.wait_for_function("() => [...document.querySelectorAll('canvas')].every(one => one.width < 360)")
        check_accessible(page, "simulation-dark")
    assert (requests, said) == ([report.as_uri()], [])


def test_the_report_shows_the_needed_pods_their_capacity_and_the_plugins(
    browser: Browser, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    trace, report = tmp_path / "runs.csv", tmp_path / "report.html"
    # Ten Runs arrive together and a Pod takes four, so three Pods are needed. No Pod has room for the last.
    rows = ["py,0,60,1"] * 10 + ["big,0,60,9"]
    trace.write_text("\n".join(["runtime,arrival,duration,request.cpu", *rows]))
    sizing = ["--capacity", "runs=4,cpu=8,memory=16Gi", "--pods-for", "waitSeconds.max<=5"]
    assert main(["simulate", "--trace", str(trace), *sizing, "--html", str(report)]) == 1
    plugins = re.search(r"plugins with the default configuration: (\w+, .*)", capsys.readouterr().err)
    assert plugins
    with browser.new_context(viewport={"width": 1280, "height": 900}) as context:
        page = context.new_page()
        page.goto(report.as_uri())

        def cells(label: str) -> Locator:
            return page.get_by_role("region", name=label, exact=True).get_by_role("cell")

        expect(
            page.get_by_text("The Runtime default/py needs 3 Pods for waitSeconds.max<=5")
        ).to_be_in_viewport()
        expect(page.get_by_text("No number of Pods is enough for the Runtime default/big")).to_be_visible()
        expect(cells("Trials for answer 2")).to_have_text(["2", "no", "60s", "0", "3", "yes", "0s", "0"])
        capacity = "cpu=8, memory=16Gi, runs=4"
        expect(cells("Pods")).to_have_text(["default/big", capacity, "17", "default/py", capacity, "3"])
        expect(cells("Plugins")).to_have_text(["default", plugins[1]])
        check_accessible(page, "simulation-sizing")
        page.set_viewport_size({"width": 360, "height": 640})
        page.wait_for_function("() => [...document.querySelectorAll('canvas')].every(one => one.width < 360)")
        check_accessible(page, "simulation-sizing-narrow")
