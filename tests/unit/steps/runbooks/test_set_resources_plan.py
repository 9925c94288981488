"""Tests of the parsing, planning and checks of set-resources."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from steps.clients.kube.quantities import amount
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.operator.resources import spec_fragment, with_resources
from steps.cluster.model.spec.amounts import GIB, MIB, parse_cpu, parse_pool, resized
from steps.cluster.model.spec.gitops import chart_values
from steps.cluster.state.facts.values import Server
from steps.core.errors import BadParameters
from steps.runbooks.set_resources.apply import pod_failure
from steps.runbooks.set_resources.buffer_pool import Pool, config_with_old_pool, config_with_pool
from steps.runbooks.set_resources.plan import ResourceChange, memory_warnings, pool_refusals, rounded_pool
from steps.runbooks.set_resources.quota import quota_refusals
from tiphys.local.controllers.placement import place

NOW = datetime(2026, 1, 1, 12, tzinfo=UTC)
FILES = StoredConfig(None, "# The operator's comment\n[mysqld]\n")
CHANGE = ResourceChange({}, {}, FILES, {"demo-0": Pool(GIB)}, resized({}, {}, None, "4Gi"), 2 * GIB)


def servers(instances: int = 1) -> list[Server]:
    settings = {
        "innodb_buffer_pool_chunk_size": 128 * MIB,
        "innodb_buffer_pool_instances": instances,
        "group_replication_message_cache_size": GIB,
        "temptable_max_ram": GIB,
    }
    return [Server("demo-0", NOW, settings={name: str(value) for name, value in settings.items()})]


def cpu(request: str | None, limit: str | None = None) -> dict[str, Any]:
    return {kind: {"cpu": value} for kind, value in (("requests", request), ("limits", limit)) if value}


@pytest.mark.parametrize(
    ("typed", "stored"), [("2", "2"), ("500m", "500m"), (".5", "500m"), ("1.5 cores", "1500m"), ("2000m", "2")]
)
def test_cpu_is_accepted_as_typed(typed: str, stored: str) -> None:
    assert parse_cpu(typed) == stored


@pytest.mark.parametrize("typed", ["0", "-1", "0.0001", "2Gi", "two", "1e99", "9" * 40])
def test_invalid_cpu_is_rejected(typed: str) -> None:
    with pytest.raises(BadParameters, match="such as 2 or 500m"):
        parse_cpu(typed)


@pytest.mark.parametrize("typed", ["4G", "4Gi", "4 gb", "4096m", "4.0GiB", "4294967296"])
def test_pool_units_are_powers_of_1024(typed: str) -> None:
    assert parse_pool(typed) == 4 * GIB


@pytest.mark.parametrize("typed", ["4", "0G", "-1G", "70%", "9" * 40])
def test_invalid_pool_is_rejected(typed: str) -> None:
    with pytest.raises(BadParameters, match="such as 512M or 4G"):
        parse_pool(typed)


def test_quantities_follow_kubernetes() -> None:
    texts = ["4G", "1.5Gi", "2000m", "1e3", "1E", 7, None]
    assert list(map(amount, texts)) == [4 * 10**9, 1536 * MIB, 2, 1000, 10**18, 7, 0]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({}, cpu("2")),
        (cpu("1", "4"), cpu("2", "4")),
        (cpu("500m", "1"), cpu("2", "2")),
        (cpu("4", "4"), cpu("2", "2")),
        (cpu(None, "4"), cpu("2", "2")),
        (cpu("2000m"), cpu("2000m")),
    ],
)
def test_cpu_limit_follows_only_if_it_must(old: dict[str, Any], new: dict[str, Any]) -> None:
    assert resized(old, old, "2", None) == new


def test_default_cpu_limit_below_the_request_is_replaced() -> None:
    assert resized({}, cpu("100m", "1"), "2", None) == cpu("2", "2")


def test_other_containers_are_kept_and_an_empty_entry_is_removed() -> None:
    containers = [{"name": "sidecar", "resources": cpu("1")}]
    changed = with_resources(containers, cpu("2"))
    assert changed == [*containers, {"name": "mysql", "resources": cpu("2")}]
    assert with_resources(changed, {}) == containers
    assert chart_values(spec_fragment(cpu("2"))) == {"podSpec": {"containers": changed[1:]}}


def test_pool_grows_last_and_shrinks_first() -> None:
    assert [line.split()[0] for line in CHANGE.steps(["restart"])] == ["write", "restart", "resize", "store"]
    smaller = replace(CHANGE, pool=512 * MIB)
    assert [line.split()[0] for line in smaller.steps(["restart"])] == ["resize", "store", "write", "restart"]
    assert "restart" not in replace(CHANGE, resources=None).steps(["restart"])


def test_change_round_trips_through_the_lock() -> None:
    assert ResourceChange.of(json.loads(json.dumps(CHANGE.state()))) == CHANGE


@pytest.mark.parametrize(
    "change",
    [
        CHANGE,
        replace(CHANGE, pool=None, old_pools={"demo-0": Pool(128 * MIB, persisted=2 * GIB)}),
        replace(CHANGE, pool=None, old_files=config_with_pool(FILES, 2 * GIB)),
    ],
)
def test_requested_persisted_or_stored_pool_must_fit(change: ResourceChange) -> None:
    assert "set memory to at least 2509Mi" in pool_refusals(change, 2 * GIB, servers())[0]
    assert pool_refusals(change, 2509 * MIB, servers()) == []


def test_caches_that_may_not_fit_give_a_warning() -> None:
    assert "group_replication_message_cache_size=1Gi" in memory_warnings(CHANGE, 4 * GIB, servers())[0]
    assert memory_warnings(CHANGE, 5 * GIB, servers()) == []


def test_pool_with_several_instances_is_rounded_and_has_a_minimum() -> None:
    assert rounded_pool(1100 * MIB, servers(instances=8)) == 2 * GIB
    assert "instances=1" in pool_refusals(replace(CHANGE, pool=512 * MIB), 0, servers(instances=2))[0]


def test_rollback_restores_the_text_and_keeps_changes_of_other_clients() -> None:
    changed = config_with_pool(FILES, GIB)
    assert config_with_old_pool(changed, FILES) == FILES
    edited = replace(changed, mycnf=f"{changed.mycnf}max_connections=9\n")
    assert config_with_old_pool(edited, FILES).mycnf == "[mysqld]\nmax_connections=9\n"


@pytest.mark.parametrize(
    ("used", "new", "needed"), [("7", "3", ""), ("7500m", "3", "10500m"), ("12", "1", "11"), ("11", "1", "")]
)
def test_quota_counts_the_increase_of_every_server(used: str, new: str, needed: str) -> None:
    hard = {"cpu": "10", "pods": "1", "requests.storage": "1"}
    quota = {"metadata": {"name": "team"}, "spec": {"hard": hard}, "status": {"used": {"cpu": used, "pods": "5"}}}
    reasons = quota_refusals([quota], 3, cpu("2"), cpu(new))
    assert [reason.split("need ")[1].split(":")[0] for reason in reasons] == ([needed] if needed else [])


def test_only_a_kill_during_the_run_is_a_failure() -> None:
    ended = {"terminated": {"reason": "OOMKilled", "finishedAt": NOW.isoformat()}}
    pod = {
        "metadata": {"name": "demo-1", "creationTimestamp": NOW.isoformat()},
        "spec": {"nodeName": "node-1"},
        "status": {"containerStatuses": [{"name": "mysql", "state": {"running": {}}, "lastState": ended}]},
    }
    later = NOW + timedelta(hours=1)
    assert "demo-1 was killed for lack of memory" in str(pod_failure(pod, NOW, 300, later))
    assert pod_failure(pod, later, 300, later) is None


def test_pod_that_fits_no_node_fails_after_the_timeout() -> None:
    metadata = {"name": "demo-1", "namespace": "tiphys", "creationTimestamp": NOW.isoformat()}
    status = {"allocatable": {"cpu": "2", "memory": "4194304Ki"}, "conditions": [{"type": "Ready", "status": "True"}]}
    nodes = [{"metadata": {"name": "node-1"}, "status": status}]

    def pod(memory: str) -> dict[str, Any]:
        return {"metadata": metadata, "spec": {"containers": with_resources([], resized({}, {}, "2", memory))}}

    assert place(pod("4Gi"), nodes, [], {}).node == "node-1"
    assert place(pod("5Gi"), nodes, [], {}).message == "0/1 nodes are available: 1 Insufficient memory."
    assert pod_failure(pod("5Gi"), NOW, 300, NOW + timedelta(seconds=299)) is None
    assert "stayed Pending for 300 s" in str(pod_failure(pod("5Gi"), NOW, 300, NOW + timedelta(seconds=301)))
