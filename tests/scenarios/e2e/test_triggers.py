"""The full tier's tests of the ways in which a run starts: events, approvals and automatic repairs."""

import json
import shutil

import pytest
import requests

from eventsources.scopes import route_scopes
from steps.clients.kube.workflows import suspended_nodes
from steps.clients.mysql.connection import query
from steps.cluster.model.labels import GAME_DAY_LABEL
from steps.cluster.model.policy.auto_repair import RUNBOOKS
from steps.orchestration.incidents.targets import INCIDENTS_LABEL
from tests.help.orchestration.alerts import alert, payload
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]


def set_metadata(runs, field, key, value):
    """Set one of the cluster's labels or annotations until the end of the test."""
    patch = runs.subject.kube.patch_cluster
    patch(runs.subject.name, {"metadata": {field: {key: value}}})
    runs.cleanup.callback(patch, runs.subject.name, {"metadata": {field: {key: None}}})


def post(platform, route, body):
    token = platform.tiphys("token", f"--scope={route_scopes()[route]}").stdout.strip()
    headers = {"Authorization": f"Bearer {token}"}
    with platform.webhook_url() as url:
        requests.post(f"{url}/{route}", json=body, headers=headers, timeout=60)


def succeeded(platform, name):
    done = platform.ended(name, RUN_SECONDS)
    assert done.phase == "Succeeded", platform.logs(done)
    return done


def answer(platform, name, approve):
    platform.answer(name, approve)
    return platform.ended(name, RUN_SECONDS)


def test_dead_letter(platform):
    post(platform, "check-cluster", {"cluster": "Not a name"})
    letters = wait_for(lambda: json.loads(platform.tiphys("undelivered", "-o", "json").stdout), "a dead letter")
    assert "Not a name" in str(letters)
    assert "Not a name" not in str(platform.kube.all("workflows"))


def test_notify_test_without_a_destination(platform):
    done = platform.run("notify-test")
    assert done.phase == "Failed" and "tiphys-notify" in platform.logs(done)


def test_calendar_event(runs, platform):
    def set_schedule(schedule):
        patch = {"spec": {"calendar": {"weekly-game-day": {"schedule": schedule}}}}
        path = platform.api.path("eventsources", "calendar")
        platform.api.call("PATCH", path, patch, content_type="application/merge-patch+json")

    set_metadata(runs, "labels", GAME_DAY_LABEL, "on")
    set_metadata(runs, "annotations", GAME_DAY_LABEL, "drills=switchover")
    usual = platform.api.get("eventsources", "calendar")["spec"]["calendar"]["weekly-game-day"]["schedule"]
    try:
        name = platform.next_run("game-day", lambda: set_schedule("* * * * *"))
    finally:
        set_schedule(usual)
    assert succeeded(platform, name).outputs["drills-passed"] == "1 of 1"


def test_approval(runs, platform, subject):
    set_metadata(runs, "labels", "tiphys.dev/protected", "on")
    before = busy_cases.primary(subject)
    assert answer(platform, platform.submit("switch-primary", cluster=subject.name), "NO").phase == "Failed"
    assert busy_cases.primary(subject) == before
    assert answer(platform, platform.submit("switch-primary", cluster=subject.name), "YES").phase == "Succeeded"
    assert busy_cases.primary(subject) != before


@pytest.mark.kubernetes
@pytest.mark.skipif(not shutil.which("argo"), reason="the program argo is not on PATH")
def test_memoized_resubmit(runs, platform, subject):
    """The first run is approved, and then fails. Its copy must not inherit that approval, or keep its locks."""
    set_metadata(runs, "labels", "tiphys.dev/protected", "on")
    first = platform.submit("create-database", cluster=subject.name, database="memoized", secret="memoized")
    platform.wait_for_form(first)
    platform.kubectl("create", "secret", "generic", "memoized", "--from-literal=owner=another")
    assert answer(platform, first, "YES").phase == "Failed"
    platform.kubectl("delete", "secret", "memoized")
    second = platform.call("argo", "resubmit", "--memoized", first, "--output=name").strip()

    def is_deleted_or_asks():
        platform.succeeds("reap-once")
        run = platform.kube.find("workflows", second)
        return run is None or suspended_nodes(run)

    wait_for(is_deleted_or_asks, f"{second} to ask for approval, or to be deleted because it hangs", 300)
    if platform.kube.find("workflows", second):
        assert "skipped the check of its approval" in str(answer(platform, second, "NO").workflow["status"])
    assert answer(platform, platform.submit("switch-primary", cluster=subject.name), "NO").phase == "Failed"
    assert not any(subject.everywhere("SHOW SCHEMAS LIKE 'memoized'"))


def test_alert_leads_to_an_automatic_repair(runs, platform, subject):
    """A change of the primary outside Tiphys stops the scheduled events. The operator does not repair that."""
    set_metadata(runs, "labels", INCIDENTS_LABEL, "on")
    set_metadata(runs, "annotations", RUNBOOKS, "repair-cluster")
    member = subject.wait_until_healthy().secondaries[0]
    subject.shop.commit(f"CREATE EVENT {subject.shop.schema}.daily ON SCHEDULE EVERY 1 DAY DO DO 1")
    runs.cleanup.callback(subject.shop.commit, f"DROP EVENT {subject.shop.schema}.daily")

    def switch_by_hand():
        with connect(platform, subject.name, member.address) as connection:
            query(connection, "SELECT group_replication_set_as_primary(@@server_uuid)")
        post(platform, "alertmanager", payload(alert(namespace=platform.namespace, pod=member.pod)))

    repair = succeeded(platform, platform.next_run("auto-repair", switch_by_hand))
    assert repair.outputs["outcome"] == "healed", platform.logs(repair)
    with connect(platform, subject.name) as connection:
        assert query(connection, "SELECT status FROM information_schema.events WHERE event_name = 'daily'") == [
            ("ENABLED",)
        ]
