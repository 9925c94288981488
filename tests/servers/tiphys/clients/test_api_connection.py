"""Tests how the command line and the steps deal with proxies, expiring credentials and a busy or late API server."""

import json
import socket
import sys
from contextlib import closing

import pytest

from steps.clients.kube import api
from steps.clients.kube.errors import TooManyRequests, Unreachable
from steps.cluster.model.client import connect
from steps.core import fence, own_pod, polling
from steps.core.errors import StepError
from steps.orchestration.child_runs import follow
from tests.help.certificates import Authority
from tests.help.forward_proxy import forward_proxy
from tests.help.http_server import Quiet, serving
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import UserClient, address

VERSION = "client.authentication.k8s.io/v1"


class Server:
    """Answers with the statuses in `script` and then with 200, but with 401 for the token `old`."""

    def __init__(self, folder):
        self.authority = Authority(folder)
        self.folder, self.script, self.requests = folder, [], []
        server = self

        class Handler(Quiet):
            def answer(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                subject = (self.connection.getpeercert() or {}).get("subject", [[["", ""]]])[0][0][1]
                server.requests.append(self.headers["Authorization"] or subject)
                status, retry_after = server.script.pop(0) if server.script else (200, None)
                self.send_response(401 if server.requests[-1] == "Bearer old" else status)
                if retry_after:
                    self.send_header("Retry-After", retry_after)
                self.send_header("Content-Length", "2")
                self.end_headers()
                self.wfile.write(b"{}")

            do_GET = do_POST = answer

        self.serving = serving(Handler, self.authority.server_context("127.0.0.1"))

    def configure(self, user=None, context="prod", **cluster):
        cluster = {"server": self.url, "certificate-authority": str(self.authority.file)} | cluster
        document = {
            "current-context": context,
            "contexts": [{"name": name, "context": {"cluster": "c", "user": name}} for name in ("prod", "other")],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "prod", "user": user or {"token": "t"}}, {"name": "other", "user": {"token": "other"}}],
        }
        (self.folder / "config").write_text(json.dumps(document))

    def plugin_gives(self, **status):
        file = self.folder / "credential"
        file.write_text(json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": status}))
        self.configure({"exec": {"apiVersion": VERSION, "command": "cat", "args": [str(file)]}})


@pytest.fixture
def server(tmp_path, monkeypatch):
    server = Server(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    with server.serving as port:
        server.url = f"https://127.0.0.1:{port}"
        server.configure()
        yield server


@pytest.fixture
def kube(server, fast_clock):
    with closing(connect("n")) as kube:
        yield kube


def cli_client():
    return UserClient(address(None, None))


def failure(call=lambda: cli_client().get("pods", "a")):
    with pytest.raises(StepError) as raised:
        call()
    assert "hunter2" not in str(raised.value)
    return str(raised.value)


def test_plugin_runs_again_after_a_401(server):
    server.plugin_gives(token="old")
    cluster = cli_client()
    server.plugin_gives(token="new")
    cluster.call("POST", "/a", {})
    cluster.get("pods", "a")
    assert server.requests == ["Bearer old", "Bearer new", "Bearer new"]


def test_plugin_runs_again_after_its_certificate_has_expired(server):
    def give(name, days):
        certificate, key = server.authority.issue(name, days=days)
        server.plugin_gives(clientCertificateData=certificate.read_text(), clientKeyData=key.read_text())

    give("expired", -1)
    cluster = cli_client()
    give("renewed", 1)
    cluster.get("pods", "a")
    assert server.requests == ["renewed"]


def test_port_forward_gets_new_credentials(server):
    server.plugin_gives(token="old")
    cluster = cli_client()
    server.plugin_gives(token="new")
    failure(lambda: cluster.open_port_forward("a", 80))  # This server has no WebSockets.
    assert server.requests == ["Bearer old", "Bearer new"]


def test_renewal_keeps_the_context_and_the_server(server):
    server.configure({"token": "old"})
    cluster = cli_client()
    server.configure({"token": "new"}, server=f"{server.url}/another-cluster")
    assert "(401)" in failure(lambda: cluster.get("pods", "a"))
    server.configure({"token": "new"}, context="other")
    cluster.get("pods", "a")
    assert server.requests == ["Bearer old", "Bearer old", "Bearer new"]


def test_failed_plugin_sends_no_anonymous_request(server):
    server.configure({"exec": {"apiVersion": VERSION, "command": "false"}})
    assert "the exec plugin false failed with exit code 1" in failure()
    assert not server.requests


def test_requests_and_port_forwards_log_in_to_the_proxy(server, monkeypatch):
    monkeypatch.setenv("no_proxy", "*")  # It does not apply to proxy-url.
    with forward_proxy("Basic a2ltOmh1bnRlcjI6QA==") as (port, proxied):
        server.configure(**{"proxy-url": f"http://kim:hunter2%3A%40@127.0.0.1:{port}"})
        cli_client().get("pods", "a")
        failure(lambda: cli_client().open_port_forward("a", 80))
        assert len(server.requests) == len(proxied) == 2

        server.configure(**{"proxy-url": f"http://kim:hunter2@127.0.0.1:{port}"})
        assert f"407 Proxy Authentication Required, through the proxy http://127.0.0.1:{port})" in failure()


@pytest.mark.parametrize(
    ("cluster", "cause"),
    [
        ({"tls-server-name": "other.invalid"}, "(certificate verify failed: Hostname mismatch"),
        ({"proxy-url": "socks5://kim:hunter2@127.0.0.1:1"}, "proxy-url must be the URL of an HTTP proxy; SOCKS"),
        ({"proxy-url": "http://kim:hunter2/x@127.0.0.1:1"}, "proxy-url is not a valid URL"),
        ({"server": "https://kim:hunter2@127.0.0.1:1"}, "https://127.0.0.1:1 does not respond (Connection refused)"),
    ],
    ids=["host-name", "socks", "invalid-proxy", "refused"],
)
def test_failed_connection_names_its_cause(server, cluster, cause):
    server.configure(**cluster)
    assert cause in failure()


def test_request_waits_as_long_as_the_server_asks(server, kube, monkeypatch):
    pauses = []
    monkeypatch.setattr(polling, "sleep", pauses.append)
    server.script += [(429, "7"), (503, "2"), (429, None), (200, None), (429, "3")]
    kube.get("pods", "a")
    kube.create("pods", {"metadata": {"name": "a"}})
    assert pauses == [7, 2, 1, 3]


def test_installer_repeats_a_server_error_but_not_a_whole_wait(server, fast_clock):
    installer = ObjectClient(address(None, "n"))
    server.script += [(500, None), (200, None), *[(429, "25")] * 20]
    installer.get("pods", "a")
    assert "429" in failure(lambda: installer.get("pods", "a"))
    assert len(server.requests) == 2 + 3


def test_blocked_eviction_and_failed_write_are_not_repeated(server, kube):
    server.script += [(429, "10"), (504, "1")]
    with pytest.raises(TooManyRequests) as raised:
        kube.evict("a")
    assert not isinstance(raised.value, Unreachable)
    with pytest.raises(Unreachable, match="504"):
        kube.create("pods", {"metadata": {"name": "a"}})
    assert len(server.requests) == 2


def test_call_outlasts_a_server_that_stays_busy(server, kube):
    server.script += [(429, "32")] * 6
    assert next(follow(kube, "run", 1))[1] == {}
    assert len(server.requests) == 7


def test_replaced_step_does_not_repeat_a_write(server, kube):
    server.script.append((429, "30"))
    with fence.fenced(fence.Fence(lambda: fence.Presence.GONE, end=sys.exit)), pytest.raises(SystemExit):
        kube.create("pods", {"metadata": {"name": "a"}})
    assert len(server.requests) == 1


def test_new_step_waits_for_its_network_but_not_after_the_first_answer(server, fast_clock, monkeypatch):
    for variable in own_pod.VARIABLES.values():
        monkeypatch.setenv(variable, "a")
    monkeypatch.setattr(api, "_end_of_start", lambda: polling.now() + 60)
    connect_socket, refusals = socket.socket.connect, [True] * 20

    def refuse_at_first(self, target):
        if refusals and refusals.pop():
            raise ConnectionRefusedError
        return connect_socket(self, target)

    monkeypatch.setattr(socket.socket, "connect", refuse_at_first)
    with closing(connect("n")) as kube:
        kube.create("pods", {"metadata": {"name": "a"}})
        refusals.append(True)
        with pytest.raises(Unreachable):
            kube.get("pods", "a")
    assert len(server.requests) == 1
