"""Tests that no token of a first installation can delete a cluster's volumes or copy its rows on its own."""

import pytest
import requests

from steps.clients.kube.workflows import suspended_nodes
from steps.cluster.model.policy.declaration import ENVIRONMENT
from tests.help.scenarios.platform_run import wait_for

pytestmark = pytest.mark.variation

RUN_SECONDS = 600


@pytest.fixture(scope="module")
def pair(platform):
    """A cluster of two servers that is labelled as production, but not protected."""
    platform.succeeds("deploy-cluster", cluster="pair", servers=2, routers=0, join_guard="off")
    platform.kube.patch_cluster("pair", {"metadata": {"labels": {ENVIRONMENT: "production"}}})
    return "pair"


def waiting_run(platform, template, **parameters):
    """Start a run through the webhook, and return its name once it asks for an approval."""
    run = platform.trigger(template, **parameters)

    def asks():
        workflow = platform.kube.get("workflows", run)
        assert not workflow.get("status", {}).get("finishedAt"), f"{run} has ended without an approval"
        return suspended_nodes(workflow)

    wait_for(asks, f"{run} to ask for approval", RUN_SECONDS)
    return run


def answer(platform, run, approve):
    assert platform.tiphys("resume", run, "-p", f"approve={approve}").returncode == 0
    return platform.ended(run, RUN_SECONDS)


def test_token_for_alerts_starts_no_runbook(platform):
    headers = {"Authorization": f"Bearer {platform.tiphys('token', '--scope=alerts').stdout.strip()}"}

    def post(route, body):
        url = f"http://127.0.0.1:{platform.webhook_port}/{route}"
        return requests.post(url, json=body, headers=headers, timeout=60).status_code

    assert post("alertmanager", {"status": "resolved", "alerts": []}) == 200
    assert post("scale-cluster", {"cluster": "pair", "servers": 1, "delete-claims": True}) == 401


def test_volume_is_deleted_only_after_an_approval(platform, pair):
    request = {"cluster": pair, "servers": 1, "delete_claims": True}
    assert answer(platform, waiting_run(platform, "scale-cluster", **request), "NO").phase == "Failed"
    assert platform.kube.cluster(pair).server_count == 2
    done = answer(platform, waiting_run(platform, "scale-cluster", **request), "YES")
    assert done.phase == "Succeeded", platform.logs(done)
    assert not platform.kube.find("persistentvolumeclaims", f"datadir-{pair}-1")


def test_unmasked_copy_is_created_only_after_an_approval(platform, pair):
    backup = platform.succeeds("backup", cluster=pair).outputs["backup"]
    run = waiting_run(platform, "restore", cluster="copy", backup=backup, create=True, servers=1, routers=0)
    assert platform.kube.find_cluster("copy") is None
    done = answer(platform, run, "YES")
    assert done.phase == "Succeeded" and done.outputs["verdict"] == "complete", platform.logs(done)
    assert platform.succeeds("prune-backups", cluster=pair).outputs["plan"].count("not ours") == 0
    assert "not ours" not in platform.tiphys("backups", "show", backup).stdout
