// Draws each [data-chart] with uPlot. The data are numbers and our own words; users' text stays in the HTML.
(() => {
  const HEIGHT = 220;
  const UNITS = [["d", 86400000], ["h", 3600000], ["m", 60000]];
  const style = getComputedStyle(document.documentElement);
  // Functions, so that a redraw follows a change between light and dark.
  const colour = (name, alpha = "") => () => style.getPropertyValue(`--${name}`).trim() + alpha;
  const number = (value) => value.toLocaleString("en", { maximumFractionDigits: 2 });
  const compact = (value) => value.toLocaleString("en", { notation: "compact", maximumSignificantDigits: 3 });
  const shown = (format) => (_, value, __, index) => (index == null || value == null ? "" : format(value, index));

  function span(seconds) {
    let rest = Math.round(seconds * 1000);
    if (rest < 1000) return rest ? `${rest}ms` : "0";
    const parts = UNITS.flatMap(([sign, size]) => {
      const whole = Math.floor(rest / size);
      rest %= size;
      return whole ? [number(whole) + sign] : [];
    });
    return parts.join("") + (rest ? `${rest / 1000}s` : "");
  }

  const axis = (more) => ({
    stroke: colour("dim"),
    font: "11px system-ui, sans-serif",
    grid: { stroke: colour("line"), width: 1 },
    ticks: { show: false },
    ...more,
  });
  const fromZero = { range: (_, __, most) => [0, (most || 1) * 1.08] };
  const amounts = (unit) => axis({
    size: 54,
    incrs: Array.from({ length: 60 }, (_, place) => [1, 2, 5][place % 3] * 10 ** Math.floor(place / 3)),
    values: (_, all) => all.map((value) => (unit && value ? number(value) + unit : compact(value))),
  });

  // A value holds from its time to the next, so the last is repeated at the end.
  function overTime({ times, ticks, lines, unit }) {
    const paths = uPlot.paths.stepped({ align: 1 });
    const looks = {
      peak: { stroke: colour("blue", "77"), fill: colour("blue", "22"), width: 1 },
      mean: { stroke: colour("blue"), fill: colour("blue", "44"), width: 1.5 },
      capacity: { stroke: colour("amber"), width: 1.5, dash: [5, 4] },
      "never placed": { stroke: colour("red"), width: 1.5 },
    };
    const last = times.length - 2;
    const interval = (_, index) => `${span(times[Math.min(index, last)])} to ${span(times[Math.min(index, last) + 1])}`;
    return {
      data: [times, ...lines.map(([, values]) => [...values, values.at(-1)])],
      // The bucket under the pointer, not the nearest edge.
      cursor: {
        y: false,
        points: { show: false },
        dataIdx: (_, __, index, at) => (times[index] > at ? Math.max(index - 1, 0) : index),
      },
      scales: { x: { time: false }, y: fromZero },
      axes: [
        axis({ size: 28, space: 64, incrs: ticks, values: (_, all) => all.map(span) }),
        amounts(unit),
      ],
      series: [
        { label: "time", value: shown(interval) },
        ...lines.map(([label]) => (
          { label, paths, points: { show: false }, value: shown((value) => number(value) + unit), ...looks[label] }
        )),
      ],
    };
  }

  // Bar N stands between the ticks N and N + 1, which name its edges.
  function histogram({ bins, atOnce, placed }) {
    const edges = [bins[0][0], ...bins.map(([, most]) => most)];
    const upTo = (index) => bins.slice(0, index + 1).reduce((sum, [, , runs]) => sum + runs, atOnce);
    const share = (index) => `${number((100 * upTo(index)) / placed)}%`;
    return {
      data: [bins.map((_, place) => place + 0.5), bins.map(([, , runs]) => runs)],
      cursor: { y: false, points: { show: false }, drag: { x: false } },
      scales: { x: { time: false, range: [0, bins.length] }, y: fromZero },
      axes: [
        axis({
          size: 28,
          space: 44,
          incrs: [1, 2, 3, 4, 6, 8, 12],
          grid: { show: false },
          values: (_, all) => all.map((place) => span(edges[place])),
        }),
        amounts(""),
      ],
      series: [
        { label: "wait", value: shown((_, index) => `${span(edges[index])} to ${span(edges[index + 1])}`) },
        {
          label: "Runs",
          stroke: colour("blue"),
          fill: colour("blue", "99"),
          points: { show: false },
          paths: uPlot.paths.bars({ size: [0.92] }),
          value: shown((runs, index) => `${number(runs)} (${share(index)} start within ${span(edges[index + 1])})`),
        },
      ],
    };
  }

  const timed = [];
  // All charts over time show the same interval: dragging in one zooms them all.
  function follow(moved, key) {
    const { min, max } = moved.scales.x;
    if (key !== "x") return;
    for (const plot of timed) {
      if (plot.scales.x.min !== min || plot.scales.x.max !== max) plot.setScale("x", { min, max });
    }
  }

  for (const place of document.querySelectorAll("[data-chart]")) {
    const chart = JSON.parse(place.dataset.chart);
    const { data, ...options } = chart.bins ? histogram(chart) : overTime(chart);
    const size = () => ({ width: place.clientWidth, height: HEIGHT });
    const hooks = chart.bins ? {} : { setScale: [follow] };
    const plot = new uPlot({ ...options, ...size(), hooks, padding: [10, 20, 0, 0] }, data, place);
    if (!chart.bins) timed.push(plot);
    new ResizeObserver(() => place.clientWidth === plot.width || plot.setSize(size())).observe(place);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => plot.redraw());
  }
})();
