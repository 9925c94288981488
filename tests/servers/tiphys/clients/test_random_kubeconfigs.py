"""Gives seeded kubeconfigs to kubectl and to Tiphys, and compares what loopback servers and proxies receive."""

import os
import re
import subprocess
from contextlib import ExitStack

import pytest

from steps.core.errors import StepError
from tests.help.certificates import Authority
from tests.help.forward_proxy import forward_proxy
from tests.help.http_server import Quiet, serving
from tests.help.programs.needed_programs import require
from tests.help.tiphys.random_kubeconfigs import HOSTS, RandomKubeconfigs
from tiphys.clients.user import UserClient, address

SEEDS = range(200)
UNSUPPORTED = "SOCKS|auth-provider azure|as-user-extra need an https server"
"""The settings that Tiphys may refuse by name although kubectl sends a request."""
CAUSES = "context|cluster|user|certificate|client-key|token|exec|auth-provider|as-groups|proxy-url|no kubeconfig"


class Servers:
    def __init__(self, folder, stack):
        self.authority = Authority(folder)
        self._requests = requests = []

        class Handler(Quiet):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                peer = getattr(self.connection, "getpeercert", dict)() or {}
                headers = [(name.lower(), value) for name, value in self.headers.items()]
                identity = sorted(each for each in headers if each[0].startswith(("authorization", "impersonate")))
                # Without a namespace in the context, the default of Tiphys is its own.
                path = self.path.partition("?")[0].replace("/default/", "/tiphys/")
                requests.append((self.headers["Host"], path, identity, peer.get("subject")))
                self.send_response(201)
                self.send_header("Content-Length", "2")
                self.end_headers()
                self.wfile.write(b"{}")

        self.ports = {"http": stack.enter_context(serving(Handler))}
        self.ports["https"] = stack.enter_context(serving(Handler, self.authority.server_context(*HOSTS)))
        self._proxied = {}
        for name in ("first", "second"):
            self.ports[name], self._proxied[name] = stack.enter_context(forward_proxy())

    def take(self):
        """Return the request that has arrived with its proxy, or None."""
        seen = (*self._requests, {name: set(each) for name, each in self._proxied.items()}) if self._requests else None
        for each in (self._requests, *self._proxied.values()):
            each.clear()
        return seen


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with ExitStack() as stack:
        yield Servers(tmp_path_factory.mktemp("authority"), stack)


def request_of_kubectl(servers, case):
    given = {"kubeconfig": case.kubeconfig, "context": case.context}
    options = [f"--{name}={value}" for name, value in given.items() if value]
    command = [require("kubectl"), *options, "create", "configmap", "a", "--validate=false", "--request-timeout=60s"]
    environment = {"PATH": os.environ["PATH"], **case.variables}
    # Without credentials, kubectl asks for a user name, and gives up at the end of its input.
    done = subprocess.run(command, env=environment, input="", capture_output=True, text=True, timeout=120)
    return servers.take(), done.stderr


@pytest.mark.filterwarnings("ignore::urllib3.exceptions.InsecureRequestWarning")
@pytest.mark.quick_cases("0", "1")
@pytest.mark.parametrize("seed", SEEDS)
def test_request_equals_that_of_kubectl_or_is_refused_by_name(servers, seed, tmp_path, monkeypatch):
    case = RandomKubeconfigs(seed, tmp_path, servers.authority, servers.ports)
    monkeypatch.chdir(tmp_path)
    expected, complaint = request_of_kubectl(servers, case)
    for name in [name for name in os.environ if name.upper().endswith("_PROXY")]:
        monkeypatch.delenv(name)
    for name, value in case.variables.items():
        monkeypatch.setenv(name, value)

    try:
        cluster = UserClient(address(case.kubeconfig, None, case.context))
        cluster.call("POST", f"/api/v1/namespaces/{cluster.namespace}/configmaps", {})
    except StepError as error:
        message = str(error).replace(str(tmp_path), "")
        assert servers.take() is None and "hunter2" not in message
        assert re.search(UNSUPPORTED if expected else f"{UNSUPPORTED}|{CAUSES}", message), complaint
    else:
        cluster.close()
        assert servers.take() == expected, complaint
