"""Tests what check-cluster suggests about the size and the zones of a production cluster."""

from datetime import UTC, datetime

import pytest

from steps.cluster.health.finding import OK, health
from steps.cluster.health.sizes import suggest_sizes
from steps.cluster.model.spec.amounts import GIB, MIB
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.sizing import POOL
from steps.cluster.state.facts.values import Placement, Server


def suggestions(environment="production", memory="8Gi", pool=4 * GIB, data=9 * GIB, nodes="abc", zones="123"):
    cluster = new_cluster("shop", ClusterRequest(len(nodes), 1, environment=environment))
    cluster["metadata"]["namespace"] = "orders"
    containers = [{"name": "mysql", "resources": {"requests": {"memory": memory}}}]
    pods = [{"spec": {"nodeName": node, "containers": containers}} for node in nodes]
    placement = Placement(pods, [], [], zones=dict(zip("abcd", zones, strict=False)))
    server = Server("shop-0", datetime.now(UTC), settings={POOL: str(pool)}, data_bytes=data)
    return suggest_sizes(cluster, placement, [server])


@pytest.mark.parametrize(
    ("state", "checks"),
    [
        ({}, []),
        ({"memory": None}, ["memory request"]),
        ({"memory": None, "environment": "test"}, []),
        ({"pool": 128 * MIB}, ["buffer pool"]),
        ({"pool": 128 * MIB, "data": 200 * MIB}, []),
        ({"pool": 128 * MIB, "memory": "1Gi"}, []),
        ({"zones": "1123"}, ["zones"]),
        ({"zones": "1122"}, []),
        ({"zones": ""}, []),
        ({"nodes": "a"}, []),
    ],
)
def test_suggestions_do_not_affect_the_health(state, checks):
    findings = suggestions(**state)
    assert [each.check for each in findings] == checks
    assert health(findings) == OK and all(each.is_suggestion for each in findings)
