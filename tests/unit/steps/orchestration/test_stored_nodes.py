"""Tests with runs whose nodes Argo has compressed or offloaded."""

import base64
import gzip
from datetime import UTC, datetime
from types import SimpleNamespace

import brotli
import pytest
import zstandard

from steps.backups.status.last_run import check_last_backup
from steps.clients.kube.workflows import nodes_of
from steps.cluster.model.resource import Cluster
from steps.orchestration.incidents.own_runs import active_run
from steps.runbooks.game_day.step import _report_key
from tests.help.workflows.rendered_templates import built

OFFLOADED = {"offloadNodeStatusVersion": "fnv:1"}


def run(**status):
    spec = {"arguments": {"parameters": [{"name": "cluster", "value": "db"}]}}
    times = {"startedAt": "2026-12-27T03:00:00Z", "finishedAt": "2026-12-27T05:00:00Z"}
    return {"metadata": {"name": "r", "uid": "u"}, "spec": spec, "status": {"phase": "Failed", **times, **status}}


def failed_pod(message):
    return {"nodes": {"n": {"type": "Pod", "phase": "Failed", "templateName": "backup", "message": message}}}


@pytest.mark.parametrize("compress", [gzip.compress, zstandard.compress, brotli.compress])
def test_nodes_are_read_with_each_algorithm(compress):
    assert nodes_of(run(compressedNodes=base64.b64encode(compress(b'{"n": {}}')))) == {"n": {}}


@pytest.mark.parametrize(
    ("status", "cause"),
    [
        (failed_pod("main: OOMKilled (exit code 137)"), "out of memory"),
        (failed_pod("Step exceeded its deadline"), "deadline"),
        (OFFLOADED | {"message": "No more retries left"}, "No more retries left"),
    ],
)
def test_backup_that_ended_without_its_own_exit_code_is_reported(status, cause):
    cluster = Cluster(metadata={"name": "db", "labels": {"tiphys.dev/backups": "on"}})
    [finding] = check_last_backup(SimpleNamespace(all=lambda *_: [run(**status)]), cluster, last_runs=None)
    assert cause in finding.seen


@pytest.mark.parametrize(
    ("step", "hour", "expected"), [("drill-measure", 4, "r"), ("drill-measure", 6, ""), ("x", 4, "")]
)
def test_offloaded_run_explains_a_failure_during_its_time(step, hour, expected):
    drill = run(**OFFLOADED, storedWorkflowTemplateSpec=built("failover-drill")["spec"])
    at = datetime(2026, 12, 27, hour, tzinfo=UTC)
    assert active_run([drill], "db", [step], at, at) == expected


def test_report_of_an_offloaded_drill_has_the_key_in_its_template():
    template = str(built("failover-drill")).replace("{{workflow.name}}", "r").replace("{{workflow.uid}}", "u")
    key = _report_key(run(**OFFLOADED), "json")
    assert key.startswith("runs/") and key in template
