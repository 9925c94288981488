"""Tests of webhook deliveries that the API server rejects, or whose workflow name is already in use."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from eventsources.runbooks import event_source
from eventsources.triggerable import Runbook
from sensors.runbooks import sensor
from steps.runbooks.reap.dead_letters import LABEL, LIFETIME_SECONDS, read
from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import (
    DRILL,
    call,
    create,
    in_kube,
    objects,
    running_gateway,
    template,
    with_webhook_port,
    workflows,
)
from tests.help.waiting import eventually, eventually_async
from tiphys.cli import cli
from tiphys.local.api.client import Kube
from tiphys.local.events.store import Store
from tiphys.local.events.triggers import trigger_workflows
from tiphys.local.events.worker import Worker

pytestmark = pytest.mark.variation

SLOW, NAMED = Runbook("test-slow", DRILL.parameters), Runbook("test-named", DRILL.parameters)
BODY = {"cluster": "demo", "note": "Not A Name"}


def dead_letters(home: Path) -> list[dict[str, Any]]:
    async def read(kube: Kube) -> Any:
        return await kube.list("configmaps", "tiphys", labels=LABEL)

    found: list[dict[str, Any]] = in_kube(home, read)
    return found


def accepted(home: Path) -> set[str]:
    """Return the workflow names in the gateway's store."""
    with closing(sqlite3.connect(home / "events.sqlite")) as store:
        return {name for (name,) in store.execute("SELECT name FROM accepted")}


def test_rate_limit_queues_events_and_rejected_event_becomes_a_dead_letter(own_api: ApiServer) -> None:
    settings = with_webhook_port(own_api)
    manifests = objects()
    manifests["workflowtemplates"] += [template(SLOW), template(NAMED)]
    manifests["eventsources"], manifests["sensors"] = (
        [event_source([DRILL, SLOW, NAMED])],
        [sensor([each]) | {"metadata": {"name": each.name}} for each in (DRILL, SLOW, NAMED)],
    )
    drill, slow, named = (each["spec"]["triggers"][0] for each in manifests["sensors"])
    del drill["rateLimit"]
    slow["rateLimit"] = {"unit": "Hour", "requestsPerUnit": 1}
    # This trigger produces an invalid Workflow name.
    note = {"src": {"dependencyName": "test-named", "value": BODY["note"]}, "dest": "metadata.name"}
    named["template"]["k8s"]["parameters"].append(note)
    create(settings.home, manifests)
    port, home = settings.webhook_port, settings.home

    def count_runs(name: str) -> int:
        return sum(item.startswith(name) for item in workflows(home))

    with running_gateway(settings):
        assert {call(port, "/test-slow", {"cluster": f"c{n}"}).status for n in range(4)} == {200}
        assert call(port, "/test-named", BODY, key="k").status == 200
        assert call(port, "/test-drill", {"cluster": "demo"}).status == 200
        eventually(lambda: dead_letters(home))
        (letter,) = dead_letters(home)
        assert (read(letter).template, read(letter).workflow) == ("test-named", "test-named-k")
        assert read(letter).parameters == BODY and read(letter).origin == "webhook"
        assert (read(letter).arguments or {})["fault"] == "crash"
        # After the gateway has discarded the failed event, a repeated request is not a duplicate, and it fails again.
        eventually(lambda: "Not A Name" not in accepted(home))
        again = call(port, "/test-named", BODY, key="k")
        assert (again.status, again.json["duplicate"]) == (200, False)
        eventually(lambda: len(dead_letters(home)) == 2)
        eventually(lambda: count_runs("test-drill") == 1 and count_runs("test-slow") >= 1)
        assert count_runs("test-slow") == 1 and count_runs("test-named") == 0, (
            "the rate limit must delay the other events"
        )
    with running_gateway(settings):
        # Restarting the gateway resets the rate limiter, but keeps the queued events.
        eventually(lambda: count_runs("test-slow") == 2)


def test_rejected_event_is_listed_and_ends_the_wait_during_a_flood(own_api: ApiServer) -> None:
    settings = with_webhook_port(own_api)
    known = [DRILL, SLOW]
    create(settings.home, objects() | {"eventsources": [event_source(known)], "sensors": [sensor(known)]})
    port = settings.webhook_port
    with running_gateway(settings), own_api.connect():
        assert {call(port, "/test-slow", ["a list"]).status for _ in range(300)} == {400}
        assert call(port, "/test-drill", {"clutser": "demo"}, key="k").status == 400
        assert call(port, "/test-drill", {"cluster": "demo"}, key="good").status == 200
        eventually(lambda: "did you mean 'cluster'" in CliRunner().invoke(cli, ["undelivered"]).stdout)
        eventually(lambda: "test-drill-good" in workflows(settings.home))
        assert 1 < len(dead_letters(settings.home)) < 300, "neither event has waited for the end of the flood"
        waited = CliRunner().invoke(cli, ["wait", "test-drill-k"])
        assert waited.exit_code == 1 and "unknown parameter 'clutser'" in " ".join(waited.output.split())


async def test_existing_run_with_other_parameters_is_not_treated_as_delivered(
    own_api: ApiServer, tmp_path: Path
) -> None:
    settings = with_webhook_port(own_api)
    letter = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"generateName": "undelivered-"}}
    letter["metadata"] |= {"namespace": "tiphys", "labels": {LABEL: "webhook"}}  # type: ignore[operator]

    def workflow(name: str, cluster: str) -> dict[str, Any]:
        spec = {
            "workflowTemplateRef": {"name": "t"},
            "arguments": {"parameters": [{"name": "cluster", "value": cluster}]},
        }
        meta = {"name": name, "namespace": "tiphys"}
        return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": meta, "spec": spec}

    async with Kube.from_home(settings.home) as kube:
        await kube.wait_ready(60)
        store = Store(tmp_path / "events.sqlite")
        for name in ("ours", "theirs", "taken"):
            await kube.create("workflows", workflow(name, "a" if name == "ours" else "b"))
        once = {"retryStrategy": {"steps": 1}}
        await store.accept(workflow("ours", "a"), letter, once)
        await store.accept(workflow("theirs", "a"), letter, once)
        await store.accept(workflow("taken", "a"))
        working = asyncio.create_task(Worker(kube, store).run())
        await eventually_async(lambda: not store.waiting(), "all deliveries")
        working.cancel()
        assert len(await kube.list("configmaps", "tiphys", labels=LABEL)) == 1, (
            "only `theirs` must produce a dead letter"
        )
        assert [store.find("tiphys", name) is None for name in ("ours", "theirs", "taken")] == [False, True, True]
        await store.close()


async def test_event_that_expires_in_the_store_becomes_a_dead_letter(own_api: ApiServer, tmp_path: Path) -> None:
    settings = with_webhook_port(own_api)
    sensors = [sensor([DRILL]) | {"metadata": {"name": "runbooks", "namespace": "tiphys"}}]
    [item] = trigger_workflows(sensors, "runbooks", DRILL.name, {"header": {}, "body": BODY}, age=LIFETIME_SECONDS)
    async with Kube.from_home(settings.home) as kube:
        await kube.wait_ready(60)
        store = Store(tmp_path / "events.sqlite")
        await store.accept(item.workflow, item.dead_letter, item.delivery)
        working = asyncio.create_task(Worker(kube, store).run())
        await eventually_async(lambda: not store.waiting(), "the delivery")
        working.cancel()
        await store.close()
        [letter] = await kube.list("configmaps", "tiphys", labels=LABEL)
        assert read(letter).is_expired and not await kube.list("workflows", "tiphys")
