"""A scheduler beside truststore sends its token only to a server of the CA that its kubeconfig names."""

import pytest
import trustme

from realcluster.access import RULES
from realcluster.scheduler import running_scheduler
from realcluster.workload import placed

INJECT = "__import__('truststore').inject_into_ssl()"
PLUGIN = """
from kruntimes_core import hookimpl

{at_import}

@hookimpl
def filter(pod):
    {in_a_hook}
    return None
"""


@pytest.mark.parametrize("moment", ["at_start", "at_import", "in_a_hook"])
def test_a_server_of_the_systems_ca_gets_no_request_until_the_ca_file_names_it(
    work, proxy, namespace, service_account, tmp_path, monkeypatch, moment
):
    code = {"at_start": "", "at_import": "", "in_a_hook": "", moment: INJECT}
    (tmp_path / "sitecustomize.py").write_text(code["at_start"])
    (tmp_path / "company_ca.py").write_text(PLUGIN.format(**code))
    system = trustme.CA()
    system.cert_pem.write_to_path(tmp_path / "system.crt")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.crt"))
    options = [f"--namespaces={namespace}", f"--plugin={tmp_path / 'company_ca.py'}"]
    work.pod("py-0", runs=2)
    with running_scheduler(proxy.cluster, service_account(RULES).token, tmp_path, *options) as scheduler:
        work.run("first")
        work.wait_for("first", placed)

        proxy.certify(system)
        requests = len(proxy.log)
        work.run("second")
        scheduler.wait_until(lambda: "its certificate is not trusted" in str(scheduler.lines), 60)
        assert len(proxy.log) == requests

        system.cert_pem.write_to_path(proxy.cluster.ca_file)
        work.wait_for("second", placed)
