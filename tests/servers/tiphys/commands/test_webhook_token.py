"""Tests of finding a team's webhook token, with a dedicated event bus and with a shared event bus."""

import base64
from typing import Any

import pytest

from steps.clients.kube.errors import Forbidden
from tests.help.http_server import Quiet, serving
from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.install import connect, tiphys
from tiphys.clients.user import Address, UserClient
from tiphys.commands.runs import TOKEN_SECRET
from tiphys.errors import ToolError
from tiphys.install import pack
from tiphys.install.shared_bus import move_to_shared_bus
from tiphys.runs.webhook import post, read_token


class WithoutBusAccess(UserClient):
    """A team member's client. The local API server enforces no roles."""

    def _call(self, method: str, path: str, *args: Any, **kwargs: Any) -> dict[str, Any]:
        if "/namespaces/bus/" in path:
            raise Forbidden(path)
        return super()._call(method, path, *args, **kwargs)


def add_token(cluster: UserClient, namespace: str, name: str, token: str) -> None:
    data = {"token": base64.b64encode(token.encode()).decode()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
    cluster.call("POST", f"/api/v1/namespaces/{namespace}/secrets", secret)


def add_namespace(api: ApiServer, name: str) -> UserClient:
    cluster = UserClient(Address(api.settings.kubeconfig, None, name))
    cluster.call("POST", "/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return cluster


@pytest.fixture(scope="module")
def bus(api: ApiServer) -> UserClient:
    return add_namespace(api, "bus")


def add_team(api: ApiServer, name: str, events_namespace: str = "bus") -> UserClient:
    cluster = add_namespace(api, name)
    objects = move_to_shared_bus(pack.load(pack.InstallOptions(), name).objects, name, events_namespace)
    (binding,) = [one for one in objects if (one["kind"], one["metadata"]["name"]) == ("RoleBinding", "tiphys-events")]
    cluster.call("POST", f"/apis/rbac.authorization.k8s.io/v1/namespaces/{name}/rolebindings", binding)
    return cluster


def test_each_team_gets_its_own_token_from_the_shared_namespace(api: ApiServer, bus: UserClient) -> None:
    shop, blog = add_team(api, "shop"), add_team(api, "blog")
    add_token(bus, "bus", "tiphys-shop-webhook", "of shop")
    with pytest.raises(ToolError, match="not in the namespace of the shared event bus either"):
        read_token(blog, secret=TOKEN_SECRET, scope=None)
    add_token(bus, "bus", "blog-hook", "of blog")
    assert (read_token(shop, secret=TOKEN_SECRET, scope=None), read_token(blog, "blog-hook", scope=None)) == (
        "of shop",
        "of blog",
    )


def test_team_without_access_to_the_bus_needs_a_copy_of_its_token(api: ApiServer, bus: UserClient) -> None:
    member = WithoutBusAccess(add_team(api, "wiki").where)
    with pytest.raises(ToolError, match="ask an administrator to copy the token"):
        read_token(member, secret=TOKEN_SECRET, scope=None)
    add_token(bus, "wiki", "tiphys-webhook", "copied")
    assert read_token(member, secret=TOKEN_SECRET, scope=None) == "copied"


def test_missing_token_without_a_shared_bus_names_only_the_secret(api: ApiServer) -> None:
    for cluster in (add_team(api, "own-bus", ""), add_namespace(api, "no-events")):
        with pytest.raises(ToolError, match=r"has no Secret tiphys-webhook with the webhook's token \(key `token`\)$"):
            read_token(cluster, secret=TOKEN_SECRET, scope=None)


def test_rejected_token_suggests_checking_the_url_and_namespace() -> None:
    class Unauthorized(Quiet):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(401)
            self.end_headers()
            self.wfile.write(b"Invalid Auth token")

    with serving(Unauthorized) as port, pytest.raises(ToolError, match=r"\(401\): Invalid Auth token; .*--url and -n"):
        post(f"http://127.0.0.1:{port}", "backup", {}, token="other", key="k")


def test_token_command_uses_the_cluster_in_kubeconfig(
    api: ApiServer, monkeypatch: pytest.MonkeyPatch, tmp_path
) -> None:
    add_token(connect(api, monkeypatch, "remote"), "remote", "tiphys-webhook", "of-remote")
    monkeypatch.setenv("TIPHYS_HOME", str(tmp_path))
    assert tiphys("token -n remote") == "of-remote\n"
