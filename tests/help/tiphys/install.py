"""Runs the install commands against an in-process API server, as a cluster or namespace administrator."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from steps.clients.kube.errors import Forbidden
from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.overlays import copy_with_few_workflows
from tiphys.cli import cli
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address, UserClient
from tiphys.install import images, pack

Object = dict[str, Any]

ARGO = "argoproj.io/v1alpha1"
RBAC = "rbac.authorization.k8s.io/v1"
IMAGE = f"--step-image={images.STEP}"
"""The option that a first install requires."""
MERGE = "application/merge-patch+json"
_EVENTS_KINDS = ("EventBus", "EventSource", "Sensor")


def connect(api: ApiServer, monkeypatch: pytest.MonkeyPatch, namespace: str) -> ObjectClient:
    """Create a namespace, and make the `tiphys` commands use the test API server `api`.

    The kubeconfig is copied to another path, so that the commands do not mistake the server for the local platform.
    """
    path = api.home / "cluster.json"
    path.write_text(api.settings.kubeconfig.read_text())
    monkeypatch.setenv("TIPHYS_HOME", str(api.home))
    monkeypatch.setenv("KUBECONFIG", str(path))
    kube = ObjectClient(Address(path, None, namespace))
    kube.create_object(named("v1", "Namespace", namespace))
    return kube


@pytest.fixture
def small_pack(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Limit the install to a few workflows, which makes it several times faster."""
    folder = copy_with_few_workflows(tmp_path)
    monkeypatch.setattr(pack, "folder", lambda: folder)


def named(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **fields.pop("metadata", {})}, **fields}


def tiphys(command: str, *, code: int = 0, stdin: str = "") -> str:
    result = CliRunner().invoke(cli, command.split(), input=stdin, catch_exceptions=False)
    assert result.exit_code == code, result.output[-3000:]
    return result.output


def install(options: str, **more: Any) -> str:
    return tiphys(f"install --no-wait --skip-checks {IMAGE} {options}", **more)


def versions(kube: ObjectClient, api_version: str, *kinds: str) -> dict[str, str]:
    """Return the resource version of each object of these kinds, by ``Kind/name``."""
    listed = [item for kind in kinds for item in kube.objects_of(kube.resource(api_version, kind))]
    return {f"{item['kind']}/{item['metadata']['name']}": item["metadata"]["resourceVersion"] for item in listed}


def node_bindings(kube: ObjectClient) -> dict[str, str]:
    """Return the role of each ClusterRoleBinding that has a subject in the client's namespace."""
    return {
        binding["metadata"]["name"]: binding["roleRef"]["name"]
        for binding in kube.objects_of(kube.resource(RBAC, "ClusterRoleBinding"))
        if any(subject.get("namespace") == kube.namespace for subject in binding["subjects"])
    }


@contextmanager
def as_namespace_admin(namespace: str) -> Iterator[None]:
    """Simulate a namespace administrator: forbid requests outside `namespace`, and hide the Argo Events kinds.

    This patches the client, because the test API server does not enforce RBAC.
    """
    original = UserClient._call

    def call(self: UserClient, method: str, path: str, action: str, body: Object | None = None, **more: Any) -> Object:
        if path.endswith("/selfsubjectaccessreviews") and body:
            return {"status": {"allowed": body["spec"]["resourceAttributes"].get("namespace") == namespace}}
        is_discovery = path.count("/") <= (3 if path.startswith("/apis") else 2)
        reads_namespace = (method, path) == ("GET", f"/api/v1/namespaces/{namespace}")
        hidden = any(plural in path for plural in ("/eventbus", "/eventsources", "/sensors"))
        assert not hidden, path
        if not (is_discovery or reads_namespace or f"/namespaces/{namespace}/" in path):
            raise Forbidden(f"{method} {path} is forbidden")
        response = original(self, method, path, action, body=body, **more)
        if path == f"/apis/{ARGO}":
            response["resources"] = [item for item in response["resources"] if item["kind"] not in _EVENTS_KINDS]
        return response

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(UserClient, "_call", call)
        yield
