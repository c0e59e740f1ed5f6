"""`python -m deploy_files`: write what follows from something else, after that was changed.

With `--upgrade`, the image gets the newest versions of what it needs, too.
"""

import sys

from deploy_files import version
from deploy_files.dashboard import DASHBOARD, dashboard_json
from deploy_files.locks import NAMES, lock
from deploy_files.readme import README, readme
from deploy_files.schema import SCHEMA, complete_schema, text_of
from deployment.chart import ALERT_FILES, DEPLOY, MANIFESTS, alert_rules, plain_manifests
from kruntimes_core.crds import crd_texts


def main() -> None:
    """Write the copies of the version and the CRDs, the chart's other files, the manifests and the locks."""
    for path, text in version.changes(version.current()).items():
        path.write_text(text)
    for name, text in crd_texts().items():
        (DEPLOY / "crds" / name).write_text(text)
    SCHEMA.write_text(text_of(complete_schema()))
    README.write_text(readme())
    for name, text in plain_manifests().items():
        (MANIFESTS / name).write_text(text)
    DASHBOARD.write_text(dashboard_json())
    for name, guard in ALERT_FILES.items():
        (DEPLOY / "monitoring" / name).write_text(alert_rules(guard=guard))
    for name in NAMES:
        lock(name, DEPLOY / name, upgrade="--upgrade" in sys.argv[1:])


if __name__ == "__main__":
    main()
