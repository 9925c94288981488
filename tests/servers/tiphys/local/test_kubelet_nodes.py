"""Tests of the local platform's nodes, as read by the official client's typed models."""

import time
from typing import Any

from kubernetes import client, config

from steps.cluster.model.client import Kube
from tests.help.local.apiserver import ApiServer
from tiphys.local.kubelet.nodes import node_object


def test_the_official_client_lists_the_nodes(api: ApiServer, kube: Kube) -> None:
    """The official client's models reject a node that lacks any field that Kubernetes always sets."""
    for number in (1, 2):
        kube.create("nodes", node_object(api.settings, number, time.time()))
    with config.new_client_from_config(str(api.settings.kubeconfig)) as api_client:
        listed: list[Any] = client.CoreV1Api(api_client).list_node().items
    again = node_object(api.settings, 1, time.time())["status"]["nodeInfo"]
    assert [node.metadata.name for node in listed] == ["node-1", "node-2"]
    first, second = (node.status.node_info for node in listed)
    assert first.machine_id != second.machine_id and first.machine_id == again["machineID"]
