"""What `simulate` and `compare` say about settings without effect, tenants, and real waits."""

import json
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.model.encode import encode_pod
from kruntimes_core.model.pod import PodObservation
from kruntimes_core.simulation.workload import equal_pods

TRACE = """\
arrival,duration,request.cpu,label.tenant,label.team,runtime
0,10,1,ci,red,py
0,10,,web,blue,py
0,10,1,ci,blue,py
"""
ON_TRACE = "--trace t.csv --pods 1 --capacity runs=1,cpu=2"
PLUGIN = """\
from kruntimes_core import LabelSelector, hookimpl

class Own:
    host_api = "{host_api}"
    applies_to = {applies_to}

    @hookimpl
    def score(self, pod):
        return 0
"""


@pytest.fixture
def command(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("t.csv").write_text(TRACE)
    Path("default.yaml").write_text("")

    def run(line):
        return main(line.split()), *capsys.readouterr()

    return run


def enabling(plugin, arguments, file="c.yaml"):
    Path(file).write_text(f"plugins: {{enabled: [{{name: {plugin}, arguments: {{{arguments}}}}}]}}")


def result(command, more="--config c.yaml"):
    return json.loads(command(f"simulate {ON_TRACE} {more} -o json")[1])


def test_a_limit_for_no_tenant_and_one_for_no_resource_are_reported(command):
    enabling("FairShare", "limits: {CI: {runs: 1}, ci: {cpus: 2}}")
    code, _, errors = command(f"simulate {ON_TRACE} --config c.yaml --html r.html")
    lines = [
        "limits.CI.runs of FairShare has no effect, as no Run has tenant=CI: did you mean ci?",
        "limits.ci.cpus of FairShare has no effect, as no Run requests cpus: did you mean cpu?",
    ]
    assert (code, re.findall("^warning: (.*)", errors, re.MULTILINE)) == (0, lines)
    assert result(command)["warnings"] == lines
    assert all(line in Path("r.html").read_text(encoding="utf-8") for line in lines)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("plugin", "arguments", "named", "cause"),
    [
        ("FairShare", "weights: {wbe: 2}", ["weights.wbe"], "no Run has tenant=wbe: did you mean web?"),
        ("FairShare", "weights: {'': 2}", ['weights.""'], "every Run has the label tenant"),
        (
            "FairShare",
            "limits: {web: {cpu: 1}}",
            ["limits.web.cpu"],
            "no Run that matches tenant=web has a request for cpu",
        ),
        ("FairShare", "tenantLabel: taem, weights: {red: 2}", ["tenantLabel", "weights.red"], "mean team?"),
        ("FairQueue", "shares: {lab: 2}", ["shares.lab"], "tenant=lab (the workload has ci and web)"),
        ("FairQueue", "shares: {'ci,web': 2}", ["shares.ci,web"], "no Run has tenant=ci,web"),
        ("FairQueue", "tenantLabel: owner", ["tenantLabel"], "no Run has the label owner"),
        ("FairQueue", "priorityLabel: rank", ["priorityLabel"], "no Run has the label rank"),
        ("PrioritySort", "priorityLabel: rank", ["priorityLabel"], "no Run has the label rank"),
        ("MostLoaded", "resources: {CPU: 2}", ["resources.CPU"], "resource CPU: did you mean cpu?"),
        ("LabelFilter", "matchLabelKeys: [zone]", ["matchLabelKeys[0]"], "no Run has the label zone"),
        ("LabelFilter", "rules: [{runs: 'team=red,tenant=web', pods: a}]", ["rules[0]"], "no Run matches"),
    ],
)
def test_each_supplied_plugin_says_what_its_arguments_apply_to(command, plugin, arguments, named, cause):
    enabling(plugin, arguments)
    (entry,) = result(command)["settingsWithoutEffect"]
    assert (entry["plugin"], entry["arguments"]) == (plugin, named)
    assert cause in entry["message"]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("plugin", "arguments"),
    [
        ("FairShare", "weights: {web: 2}, limits: {ci: {runs: 1, cpu: 2}}"),
        ("FairShare", "tenantLabel: owner, limits: {'': {runs: 1}}"),
        ("FairQueue", "shares: {ci: 2}, priorityLabel: priority, maxPriority: 3"),
        ("FairQueue", "maxPriority: 0"),
        ("PrioritySort", "priorityLabel: priority"),
        ("MostLoaded", "resources: {cpu: 0}"),
        ("LabelFilter", "rules: [{runs: team=green, pods: a, exclusive: true}]"),
    ],
)
def test_settings_that_apply_and_defaults_get_no_warning(command, plugin, arguments):
    enabling(plugin, arguments)
    assert result(command)["warnings"] == []


def test_a_setting_is_checked_against_the_runs_of_all_profiles_that_have_it(command):
    Path("t.csv").write_text(TRACE + "0,10,1,lab,red,go\n")
    Path("c.yaml").write_text("""\
plugins:
  enabled:
  - {name: FairShare, arguments: {weights: {lab: 2}}}
  - {name: FairQueue, arguments: {shares: {lab: 2}}}
  - {name: Quota, arguments: {limits: {tenant: {lab: {runs: 2}}}}}
profiles:
- {name: compiled, runtimes: [go], plugins: {disabled: [Quota]}}
- {name: scripts, runtimes: [pyy]}
""")
    assert result(command)["warnings"] == [
        "the profile scripts has no effect, as no Run has the Runtime pyy: did you mean py?",
        "limits.tenant.lab.runs of Quota has no effect in the profile default or scripts, as no Run has"
        " tenant=lab (the workload has ci and web)",
    ]


def test_many_settings_without_effect_give_few_lines(command):
    enabling("FairShare", f"weights: {json.dumps({f'n{number}': 2 for number in range(50)})}")
    found = result(command)
    assert (len(found["settingsWithoutEffect"]), len(found["warnings"])) == (50, 11)
    assert found["warnings"][-1].startswith("40 more settings")


def test_any_plugin_can_declare_what_it_applies_to(command):
    applies_to = '{"quota": {"runs": LabelSelector.parse("team"), "request": "memory"}}'
    Path("own.py").write_text(PLUGIN.format(host_api=">=1.2", applies_to=applies_to))
    (line,) = result(command, "--plugin own.py")["warnings"]
    assert line.startswith("quota of Own has no effect, as no Run requests memory")


@pytest.mark.heavy
@pytest.mark.parametrize("applies_to", ['["py"]', '{"a": {"runs": "team"}}', '{"a": {"pods": "x"}}'])
def test_a_malformed_attribute_is_refused(command, applies_to):
    Path("own.py").write_text(PLUGIN.format(host_api=">=1.1", applies_to=applies_to))
    code, _, errors = command(f"simulate {ON_TRACE} --plugin own.py")
    assert (code, "applies_to is" in errors) == (2, True)


def test_a_comparison_says_each_warning_once_with_its_side(command):
    enabling("FairShare", "weights: {old: 2, both: 2}", "a.yaml")
    enabling("FairShare", "weights: {both: 2, new: 2}", "b.yaml")
    warnings = json.loads(command(f"compare a.yaml b.yaml {ON_TRACE} -o json")[1])["warnings"]
    sides = [line.partition(" of FairShare")[0] for line in warnings]
    assert sides == ["B: weights.new", "A: weights.old", "A and B: weights.both"]


@pytest.mark.slow
def test_a_tenant_that_only_some_seeds_have_gets_no_warning_in_a_comparison(command):
    Path("s.yaml").write_text("""\
apiVersion: kruntimes.io/scenario/v1
fleet: [{pods: 1, capacity: {runs: 4}}]
streams:
- {name: a, bursts: {runs: 1}, duration: 1s, labels: {tenant: a}}
- {name: rare, poisson: {perSecond: 0.1}, until: 5s, duration: 1s, labels: {tenant: rare}}
""")
    enabling("FairShare", "weights: {rare: 2, never: 2}")
    alone = [command(f"simulate s.yaml --config c.yaml --seed {seed}")[2] for seed in range(6)]
    assert 0 < sum("weights.rare" in errors for errors in alone) < len(alone)
    out = command("compare default.yaml c.yaml s.yaml --seed 0 --seeds 6 -o json")[1]
    assert [line.partition(" of ")[0] for line in json.loads(out)["warnings"]] == ["B: weights.never"]


@pytest.mark.parametrize(
    ("arguments", "label", "tenants"),
    [("", "tenant", {"ci": 2, "web": 1}), ("tenantLabel: team", "team", {"blue": 2, "red": 1})],
)
def test_the_rows_by_tenant_follow_the_label_of_fair_share(command, arguments, label, tenants):
    enabling("FairShare", arguments)
    found = result(command)
    assert found["tenantLabel"] == label
    assert {one["tenant"]: one["runs"]["total"] for one in found["byTenant"]} == tenants
    assert sum(one["slotShare"]["contended"] or 0 for one in found["byTenant"]) == (label == "tenant")


@pytest.mark.slow
def test_the_table_the_page_and_the_comparison_show_real_beside_simulated(command):
    Path("t.csv").write_text("arrival,duration,label.tenant,real_wait\n0,100,a,0\n10,100,<b>,300\n")
    _, out, errors = command(f"simulate {ON_TRACE} --start-latency 0 --html r.html")
    rows = [line.split() for line in out.partition("REAL MEAN")[2].split("\n\n")[0].splitlines()[1:]]
    assert [row[:-3] for row in rows] == [
        ["all", "2", "2m30s"],
        ["tenant", "<b>", "1", "5m"],
        ["tenant", "a", "1", "0s"],
    ]
    assert float(rows[1][-3].removesuffix("s")) == pytest.approx(90, abs=2)
    assert "but was 150s in the cluster" in errors
    page = Path("r.html").read_text(encoding="utf-8")
    assert "but was 150s in the cluster" in page
    assert re.search(r"&lt;b&gt;</td><td>1</td>\s*<td>5m</td>", page.partition("Real mean")[2])
    out = command(f"compare default.yaml default.yaml {ON_TRACE} --start-latency 0")[1]
    assert "The mean wait of 2 Runs was 2m30s (p95 5m) in the cluster" in out


@pytest.mark.slow
def test_comparisons_and_conditions_use_the_tenant_label_of_fair_share(command):
    enabling("FairShare", "tenantLabel: team")
    code, out, _ = command(
        f"compare default.yaml c.yaml {ON_TRACE} --fail-if byTenant[blue].runs.placed<2 -o json"
    )
    comparison = json.loads(out)
    assert (code, comparison["warnings"]) == (0, [])
    assert [comparison["figures"]["byTenant[blue].runs.total"][side] for side in "ab"] == [2, 2]
    (answer,) = result(command, "--config c.yaml --pods-for byTenant[blue].waitSeconds.max<=0")["podsFor"]
    assert (answer["pods"], answer["met"]) == (3, True)


@pytest.mark.parametrize(
    "damage", [{"realWaits": {"runs": 0}}, {"settingsWithoutEffect": [{}]}, {"tenantLabel": None}]
)
def test_a_saved_result_with_a_damaged_key_is_refused(command, damage):
    Path("r.json").write_text(json.dumps(result(command, "") | damage))
    code, _, errors = command("compare r.json r.json")
    assert (code, next(iter(damage)) in errors) == (2, True)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("simulate -f pods.yaml", True),
        ("simulate --pods 8", True),  # without a dump, --pods describes the cluster
        ("simulate -f pods.yaml --pods 8", False),
        ("simulate -f pods.yaml --capacity runs=8", False),
        ("simulate --pods-for waitSeconds.max<=1", False),
        ("compare default.yaml default.yaml -f pods.yaml", True),
        ("compare default.yaml default.yaml -f pods.yaml --pods 8", False),
    ],
)
def test_pods_that_were_changed_on_purpose_get_both_waits_and_no_warning(command, line, warns):
    Path("t.csv").write_text("arrival,duration,real_wait\n0,100,0\n10,100,300\n")
    (one,) = equal_pods(("default", "py"), 1, {"runs": 2})
    now = datetime(2026, 1, 1, tzinfo=UTC)
    Path("pods.yaml").write_text(json.dumps(encode_pod(PodObservation(pod=one.pod, probed_at=now), now)))
    _, out, errors = command(f"{line} --trace t.csv --start-latency 0 -o json")
    assert json.loads(out)["realWaits"]["real"]["mean"] == 150
    assert ("but was 150s in the cluster" in errors) == warns


@pytest.mark.slow
@pytest.mark.parametrize("name", ["simulate", "compare default.yaml default.yaml"])
def test_a_resource_that_no_pod_offers_is_named(command, name):
    def notes(options):
        return [
            line for line in command(f"{name} --trace t.csv {options}")[2].splitlines() if "request " in line
        ]

    assert notes("--capacity runs=4,cpu=8") == []
    assert notes("--capacity runs=4,cpus=8") == [
        "warning: Runs request cpu, which no Pod of the Runtime default/py offers (they offer cpus: did you"
        " mean the same resource?): choose what the Pods offer with --capacity"
    ]
    Path("t.csv").write_text("arrival,duration,request.memory\n0,1,1Gi\n0,1,2Gi\n")
    (line,) = notes("")
    assert "request memory, which no Pod of the Runtime default/py offers: choose" in line
