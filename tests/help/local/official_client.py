"""The official Kubernetes client, for tests of the local API server."""

from collections.abc import Iterator

import pytest
from kubernetes import client, config

from tests.help.local.apiserver import ApiServer

NAMESPACE = "default"


@pytest.fixture
def core(api: ApiServer) -> Iterator[client.CoreV1Api]:
    """A client of `api`. The namespace's ConfigMaps are deleted after the test."""
    with config.new_client_from_config(str(api.settings.kubeconfig)) as api_client:
        created = client.CoreV1Api(api_client)
        yield created
        created.delete_collection_namespaced_config_map(NAMESPACE)
