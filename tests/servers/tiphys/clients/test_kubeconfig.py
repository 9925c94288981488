"""Compares the requests that kubectl and Tiphys send to a loopback server, given the same kubeconfig files."""

import subprocess
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
import yaml

from steps.clients.kube.api import own_namespace
from steps.clients.kube.errors import ApiError
from steps.cluster.model.client import connect
from steps.core.errors import BadParameters
from tests.help.programs.needed_programs import require
from tiphys.clients.user import UserClient, address
from tiphys.errors import ToolError

VIEWER = {
    "as": "łucja",
    "as-uid": "17",
    "as-groups": ["viewers", "cn=dba,ou=it"],
    "as-user-extra": {"example.com/scope 100%": ["read", "list"]},
}


@pytest.fixture
def seen(tmp_path, monkeypatch):
    """Write the files, and collect the cluster and the identity of each request. Each cluster has its own URL path."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            headers = sorted((name.lower(), value) for name, value in self.headers.items())
            requests.append((self.path.split("/")[1], [each for each in headers if each[0].startswith("impersonate")]))
            self.send_response(200)
            self.send_header("Content-Length", "2")
            self.end_headers()
            self.wfile.write(b"{}")

        do_PATCH = do_GET

    def write(file, name, current, user):
        document = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": current,
            "clusters": [{"name": name, "cluster": {"server": f"http://127.0.0.1:{server.server_port}/{file}"}}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": file}}],
            "users": [{"name": name, "user": user}],
        }
        Path(file).write_text(yaml.safe_dump(document))

    monkeypatch.chdir(tmp_path)
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        write("staging", "staging", "staging", {})
        write("prod", "prod", "prod", {})
        write("unset", "unset", "", {})
        write("pointer", "pointer", "prod", {})
        write("viewer", "prod", "prod", VIEWER)
        write("nameless", "prod", "prod", {"as-groups": ["viewers"]})
        write("scalar", "prod", "prod", {"as": "me", "as-groups": "viewers"})
        Path("empty").touch()
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield requests
        server.shutdown()


def request_of_kubectl(seen):
    subprocess.run([require("kubectl"), "version", "--cache-dir=cache"], capture_output=True, timeout=120)
    request = seen.pop()
    seen.clear()
    return request


@pytest.mark.quick_cases("staging:prod", ":staging")
@pytest.mark.parametrize(
    "files",
    [
        "staging:prod",
        ":staging",
        "staging::prod:",
        "missing:empty:staging:prod",
        "unset:staging:prod",
        "staging:unset",
        "pointer:prod:staging",
        "prod:viewer",
        "pointer:viewer:prod",
    ],
)
def test_commands_and_steps_choose_the_context_of_kubectl(seen, files, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", files)
    expected = request_of_kubectl(seen)
    cluster = UserClient(address(None, None))
    cluster.workflow("run")
    with closing(connect("n")) as kube:
        kube.get("pods", "pod")
    assert seen == [expected] * 2
    assert cluster.namespace == own_namespace() == expected[0]


def test_every_request_impersonates_as_kubectl_does_or_is_refused(seen, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", "viewer")
    expected = request_of_kubectl(seen)
    cluster = UserClient(address(None, None))
    cluster.call("GET", cluster.path("workflows"), query={"watch": "true"})
    cluster.patch_workflow("run", {"spec": {}})
    list(cluster.pod_log("pod", follow=True))
    with pytest.raises(ApiError):  # This server has no WebSockets.
        cluster.open_port_forward("pod", 80)
    assert len(expected[1]) == 6 and seen == [expected] * 4
    with closing(connect("n")) as kube, pytest.raises(BadParameters, match="`as`"):
        kube.execute("pod", "mysql", ["true"])
    assert len(seen) == 4


@pytest.mark.parametrize(
    ("files", "reason"),
    [("nameless", "as-groups"), ("scalar", "as-groups"), ("unset", "current-context"), (":", "no kubeconfig")],
)
def test_unclear_target_or_identity_is_refused(seen, files, reason, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", files)
    with pytest.raises(ToolError, match=reason):
        UserClient(address(None, None))
