"""Tests of the fingerprints that steps record on the pods of servers."""

import pytest

from steps.clients.kube.errors import Forbidden, Unreachable
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.tls import UnverifiedPeer
from steps.cluster.model.certificate_records import ANNOTATION
from steps.cluster.model.client import Kube
from steps.core.declare import option, step
from steps.core.own_pod import VARIABLES
from tests.help.cluster.group_cluster import make_pod
from tests.help.cluster.step_pods import create_pod, pod_on, running_status
from tests.help.mysql.tls import cipher, credentials_for, fail_forwards, forget_certificates, issued
from tests.help.mysql.tls import present as present  # Imported as a pytest fixture.
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.

pytestmark = pytest.mark.variation


@pytest.fixture
def log_in(server, kube, present, monkeypatch, tmp_path):
    """A function that logs in as a new step in a pod, and then calls `afterwards` in that step."""
    metadata = create_pod(kube, pod_on("n3", "step", running_status()))["metadata"]
    for field, variable in VARIABLES.items():
        monkeypatch.setenv(variable, metadata[field])
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))

    def run(*arguments, afterwards=lambda: None, **spec):
        @step("log-in")
        @option("--dry-run", type=bool, default=False, help="Change nothing.")
        def command(dry_run):
            assert cipher(server, credentials_for(kube, **spec))
            afterwards()

        forget_certificates()
        command.main(arguments, standalone_mode=False)

    return run


def record(kube):
    return Meta(kube.get("pods", "demo-0")).annotations.get(ANNOTATION)


def replace_pod(kube, server):
    kube.delete("pods", "demo-0", grace_seconds=0)
    make_pod(kube, "demo-0", server.address, "mysqld", "mysql", "node-0")


def assert_rejected(server, kube):
    forget_certificates()
    with pytest.raises(UnverifiedPeer):
        cipher(server, credentials_for(kube, tlsUseSelfSigned=True))


def test_self_signed_server_needs_no_kubelet_once_it_is_recorded(log_in, monkeypatch):
    log_in(tlsUseSelfSigned=True)
    fail_forwards(monkeypatch)
    log_in(tlsUseSelfSigned=True)


def test_certificate_that_the_ca_has_accepted_needs_no_kubelet_after_the_ca_is_replaced(
    log_in, kube, present, monkeypatch
):
    present(issued())
    fail_forwards(monkeypatch)
    log_in()
    kube.patch("secrets", "demo-ca", {"stringData": {"ca.pem": issued(subject="other")["ca.pem"]}})
    log_in()


def test_changed_certificate_is_verified_anew_and_replaces_the_record(log_in, server, kube, present, monkeypatch):
    log_in()
    first = record(kube)
    present(issued(subject="other"))
    with monkeypatch.context() as patch:
        fail_forwards(patch)
        assert_rejected(server, kube)
        with pytest.raises(SystemExit, match="75"):
            log_in()
    assert record(kube) == first
    log_in()
    assert record(kube) not in (first, None)


def test_record_that_was_copied_to_another_pod_is_ignored(log_in, server, kube, monkeypatch):
    log_in()
    copied = record(kube)
    replace_pod(kube, server)
    kube.annotate("pods", "demo-0", {ANNOTATION: copied})
    fail_forwards(monkeypatch)
    assert_rejected(server, kube)


def test_pod_that_was_replaced_during_the_step_gets_no_record(log_in, server, kube):
    log_in(afterwards=lambda: replace_pod(kube, server))
    assert record(kube) is None


def test_dry_run_and_a_pod_that_is_not_ready_get_no_record(log_in, kube):
    log_in("--dry-run=true")
    kube.patch("pods", "demo-0", {"status": {"conditions": []}}, subresource="status")
    log_in()
    assert record(kube) is None


@pytest.mark.parametrize(("error", "is_logged"), [(Forbidden, False), (Unreachable, True)])
def test_failure_to_record_does_not_fail_the_step(log_in, monkeypatch, capsys, error, is_logged):
    def fail(*_):
        raise error("no")

    monkeypatch.setattr(Kube, "annotate", fail)
    log_in()
    assert ("certificates-not-recorded" in capsys.readouterr().err) == is_logged
