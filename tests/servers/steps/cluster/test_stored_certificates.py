"""Tests of the checks of the certificates in a cluster's Secrets, with a real server."""

import pytest

from steps.cluster.health.certificates import check_certificates
from steps.cluster.state.facts.read_servers import read_servers
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT
from tests.help.mysql.tls import issued
from tests.help.mysql.tls import present as present  # Imported as a pytest fixture.

pytestmark = pytest.mark.variation


def test_expiry_and_a_missed_reload_are_reported(present, server, kube):
    def issue(days):
        return issued("demo", f"for-{days}", days)

    def store(name, keys):
        if kube.find("secrets", name):
            kube.delete("secrets", name)
        kube.create("secrets", object_of("Secret", name, stringData=keys))

    def findings():
        found = check_certificates(kube, kube.cluster("demo"), read_servers({"demo-0": server.address}, ROOT, 30))
        return [(each.severity, each.seen.partition(" is valid")[0]) for each in found]

    kube.patch_cluster("demo", {"spec": {"router": {"instances": 1}}})
    old, new = issue(20), issue(400)
    present(old)
    store("demo-ca", {"ca.pem": old["ca.pem"] + new["ca.pem"]})
    store("demo-tls", old)
    store("demo-router-tls", issue(3))
    assert findings() == [("critical", "the Routers' certificate"), ("warning", "the CA's certificate")]
    store("demo-tls", new)
    store("demo-router-tls", new)
    assert findings() == [("warning", "the certificate of demo-0 is not the one in Secret demo-tls")]
    present(new)
    assert findings() == []
    store("demo-tls", {"tls.crt": "damaged"})
    assert findings() == [("unknown", "could not be checked: Secret demo-tls has no valid certificate in tls.crt")]
