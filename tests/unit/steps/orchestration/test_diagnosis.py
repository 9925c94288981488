"""Tests of how the diagnosis combines its causes with the findings of other checks."""

from steps.cluster.health.finding import CRITICAL, Finding, unknown
from steps.cluster.health.storage import judge_storage
from steps.cluster.state.facts.values import Volume
from steps.orchestration.diagnosis.diagnose import Diagnosis


def test_full_volume_does_not_hide_another_members_disk():
    volumes = [Volume(f"db-{n}", disk_bytes=100, used_bytes=used) for n, used in enumerate((100, 98, 10))]
    cause = Finding("disk", CRITICAL, "the volume of db-0 is full", pod="db-0")
    first, second = Diagnosis([cause]).explain(judge_storage(volumes))
    assert first == cause
    assert second.seen.startswith("db-1: 98%")


def test_kubectl_command_of_a_finding_gets_the_namespace_once():
    finding = unknown("disruption budget", "forbidden", "kubectl get pdb", needs_namespace=True)
    finding = finding.in_namespace("shop").in_namespace("shop")
    assert finding.run == "kubectl get pdb -n shop"
