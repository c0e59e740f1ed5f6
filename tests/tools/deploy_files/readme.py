"""The chart's README, which the manual includes: it is made from `values.yaml` and `Chart.yaml`."""

import yaml

from deploy_files.schema import Value, documented_values
from deployment.chart import CHART

README = CHART / "README.md"

_END = "...\n"
"""What YAML writes after a bare scalar."""
_TABLE = "## Values\n\n"
_README = """# {name}

{description}. Chart {version}, for version {appVersion} of the scheduler; it needs Kubernetes {kubeVersion}.

```bash
helm upgrade --install {name} . --namespace kruntimes-system --create-namespace \\
  --values my-values.yaml
helm test {name} --namespace kruntimes-system
```

Keep all your values in `my-values.yaml`, because an upgrade resets those that it is not given. There,
`image.repository` must name an image that you built from `deploy/Dockerfile` and pushed. The chart contains
no CustomResourceDefinitions: the chart of the platform owns them. `docs/operate/install.md` has all steps.

## Notes on the values

- `values.schema.json` checks every value, and Helm prints the path of a wrong one.
- The chart can be a dependency (subchart) of another, also with an `alias` and `condition: NAME.enabled`.
- In the names of the objects, dots and underscores of a release or alias become hyphens, and a first digit
  gets a `k` before it, as a Service requires. `fullnameOverride` is taken as it is.
- `commonLabels` are on every object and on the Pods; `podLabels`, and the labels of a ServiceMonitor, a
  PrometheusRule or the dashboard, win over them. Selectors never have them, so an upgrade can change them.
- The chart refuses the labels that it sets itself: `helm.sh/chart`, and `name`, `instance`, `version` and
  `managed-by` of `app.kubernetes.io`. On Pods it also refuses `runtime`, which marks a Runtime Pod.
- `plugins.files` are annotations of the Pod template, and then so are `config` and `plugins.requirements`.
  Together they may have 200 KiB. Without files, the Pods mount the ConfigMap.
- `extraVolumes`, `extraVolumeMounts` and `env` give the scheduler a file or a value, such as a Secret that a
  plugin reads. The container that installs `plugins.requirements` gets none of them.
- `podSecurityContext`, `containerSecurityContext` (of every container) and the three probes
  are merged with the defaults key by key; `null` removes a key. The defaults satisfy the Pod Security level
  `restricted`.
- `extraObjects` are installed and removed with the release, and may have templates:
  `{{{{ .Release.Namespace }}}}`, `{{{{ include "kruntimes.fullname" . }}}}`.
- `rbac.aggregateClusterRoles` lets the roles `view`, `edit` and `admin` read Runs, Runtimes and
  PersistentWorkspaces, and the last two create, change and delete them, but not their status. It is off,
  because the chart of the platform owns these kinds.
- `rbac.pluginWatches` gives a ClusterRole, and a Role in each namespace that it names, whatever `namespaces`
  says. These namespaces must exist. Wildcards and Secrets are refused.
- Two releases in two namespaces may have the same name if their `namespaces` do not overlap and at most one
  sets `rbac.aggregateClusterRoles`. Otherwise give one of them a `fullnameOverride`.
- The guard has two replicas and its own ServiceAccount. It shares the scheduler's image, ports, log settings,
  resources, probes, security contexts, labels, annotations and choice of nodes. It does not get `env`,
  `extraArgs`, `extraVolumes`, `topologySpreadConstraints` or the affinity to other Pods.
- `helm test` starts a Pod that asks each replica for its metrics. It succeeds when, within a minute, all
  serve them and exactly one decides.

"""


def readme() -> str:
    """The README of the chart."""
    return _README.format(**yaml.safe_load((CHART / "Chart.yaml").read_text())) + _values()


def _values() -> str:
    rows = "".join(map(_row, documented_values()))
    return f"{_TABLE}| value | default | meaning |\n| --- | --- | --- |\n{rows}"


def _row(value: Value) -> str:
    default = yaml.safe_dump(value.default, default_flow_style=True, width=float("inf"))
    cells = (f"`{value.path}`", f"`{default.removesuffix(_END).strip()}`", value.comment)
    return f"| {' | '.join(cells)} |\n"
