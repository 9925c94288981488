"""Tests of the changes that `tiphys resume`, `stop` and `terminate` make to a run, using only a kubeconfig.

The local API server runs without an engine or Argo server.
"""

import base64
import gzip
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from steps.clients.kube.api import Object
from steps.clients.kube.retry import TRIES
from steps.clients.kube.workflows import nodes_of, resume_patch, suspended_nodes
from steps.core.errors import BadParameters
from tests.help.http_server import Quiet, serving
from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import create, in_kube, objects, workflows
from tests.help.tiphys.runs_cli import call, node, put_run
from tiphys.clients.user import Address, UserClient
from tiphys.local.api.client import Kube
from tiphys.local.process.settings import Settings
from tiphys.runs.resuming import resume, stop

OUTPUTS = {"parameters": [{"name": "approve", "valueFrom": {"supplied": {}, "default": "NO"}}]}
INPUTS = {"parameters": [{"name": "approve", "value": "NO", "enum": ["YES", "NO"]}]}
FORM = node("form", "Suspend", "Running", "asks", inputs=INPUTS, outputs=OUTPUTS)


@pytest.fixture(scope="module")
def platform(api: ApiServer) -> Settings:
    settings = api.settings
    create(settings.home, objects())
    return settings


@pytest.fixture
def cluster_kubeconfig(platform: Settings, tmp_path: Path) -> str:
    """A copy of the kubeconfig outside the platform's folder, which makes the CLI assume a regular cluster."""
    file = tmp_path / "of-a-cluster"
    file.write_text(platform.kubeconfig.read_text())
    return str(file)


def patch(platform: Settings, name: str, change: Object) -> None:
    async def change_it(kube: Kube) -> None:
        await kube.patch("workflows", name, change, "tiphys")

    in_kube(platform.home, change_it)


def test_stop_and_terminate_ask_argo_to_shut_down(platform: Settings, cluster_kubeconfig: str) -> None:
    for command, strategy in (("stop", "Stop"), ("terminate", "Terminate")):
        put_run(platform, f"to-{command}", "Running", [])
        assert call(platform, command, f"to-{command}", kubeconfig=cluster_kubeconfig).returncode == 0
        assert workflows(platform.home)[f"to-{command}"]["spec"]["shutdown"] == strategy
    late = call(platform, "stop", "to-terminate", "--kubeconfig", cluster_kubeconfig)
    assert late.returncode == 1 and "is already being terminated without its exit handler" in late.stderr
    assert call(platform, "terminate", "to-stop").returncode == 0, "a stopping run can still be terminated"
    put_run(platform, "over", "Succeeded", [])
    for command in ("stop", "terminate", "resume"):
        done = call(platform, command, "over", kubeconfig=cluster_kubeconfig)
        assert (
            done.returncode == 1
            and re.search("run over has already (ended|finished)", done.stderr)
            and "Succeeded" in done.stderr
        )
        unknown = call(platform, command, "not-there", kubeconfig=cluster_kubeconfig)
        assert unknown.returncode == 1 and "no run not-there in namespace tiphys" in unknown.stderr
    assert "shutdown" not in workflows(platform.home)["over"]["spec"]


def test_stop_terminates_a_pending_run_and_resumes_a_suspended_one(platform: Settings, cluster_kubeconfig: str) -> None:
    put_run(platform, "waits", "Pending", [])
    done = call(platform, "stop", "waits", kubeconfig=cluster_kubeconfig)
    assert done.returncode == 0 and "waits had not started, so it was terminated immediately" in done.stdout
    assert workflows(platform.home)["waits"]["spec"]["shutdown"] == "Terminate"
    put_run(platform, "asleep", "Running", [node("asleep", "Steps", "Running")])
    patch(platform, "asleep", {"spec": {"suspend": True}})
    assert call(platform, "stop", "asleep", kubeconfig=cluster_kubeconfig).returncode == 0
    spec = workflows(platform.home)["asleep"]["spec"]
    assert spec["shutdown"] == "Stop" and "suspend" not in spec


def test_run_that_starts_during_a_stop_keeps_its_exit_handler(platform: Settings) -> None:
    put_run(platform, "begins", "Pending", [])
    busy = Busy(platform, 1)
    assert stop(busy, "begins", "Stop") == "Stop"
    assert workflows(platform.home)["begins"]["spec"]["shutdown"] == "Stop"


def test_resume_validates_and_supplies_the_requested_parameters(platform: Settings, cluster_kubeconfig: str) -> None:
    put_run(platform, "asks", "Running", [node("asks", "Steps", "Running"), FORM])
    late = call(platform, "wait", "asks", "--timeout", "0.1").stderr.splitlines()
    hint = "waits for input: tiphys resume asks -n tiphys -p approve=YES|NO"
    assert late[-1].endswith(f"it {hint}") and any(line.endswith(f"form Suspended: {hint}") for line in late)
    for args, expected in (
        ([], "approve is required; add -p approve=YES|NO"),
        (["-p", "approve=MAYBE"], "not one of: YES, NO"),
        (["-p", "agree=YES"], "unknown parameter agree; the run is waiting for: approve"),
    ):
        done = call(platform, "resume", "asks", *args, kubeconfig=cluster_kubeconfig)
        assert done.returncode == 1 and expected in done.stderr
    assert call(platform, "resume", "asks", "-p", "approve=YES", kubeconfig=cluster_kubeconfig).returncode == 0
    now = workflows(platform.home)["asks"]["status"]["nodes"]["form"]
    assert now["phase"] == "Succeeded" and now["outputs"]["parameters"] == [{"name": "approve", "value": "YES"}]
    again = call(platform, "resume", "asks")
    assert again.returncode == 1 and "is not waiting for input" in again.stderr


def test_resume_clears_spec_suspend(platform: Settings, cluster_kubeconfig: str) -> None:
    put_run(platform, "held", "Running", [node("held", "Steps", "Running")])
    patch(platform, "held", {"spec": {"suspend": True}})
    assert call(platform, "resume", "held", kubeconfig=cluster_kubeconfig).returncode == 0
    assert "suspend" not in workflows(platform.home)["held"]["spec"]


def test_run_that_is_shutting_down_cannot_be_resumed(platform: Settings) -> None:
    put_run(platform, "ending", "Running", [FORM])
    patch(platform, "ending", {"spec": {"shutdown": "Stop"}})
    done = call(platform, "resume", "ending", "-p", "approve=YES")
    assert done.returncode == 1 and "run ending is being shut down (Stop) and cannot be resumed" in done.stderr


def test_resume_updates_compressed_nodes_in_place() -> None:
    nodes = {"asks": node("asks", "Steps", "Running"), "form": FORM}
    packed = base64.b64encode(gzip.compress(json.dumps(nodes).encode())).decode()
    run = {"metadata": {"name": "asks", "resourceVersion": "7"}, "status": {"compressedNodes": packed}}
    result = resume_patch(run, {"approve": "YES"})
    assert "nodes" not in result["status"], "Argo reads compressedNodes only if nodes is absent"
    assert result["metadata"] == {"resourceVersion": "7"}
    after = nodes_of({"status": result["status"]})
    assert after["asks"] == nodes["asks"] and after["form"]["phase"] == "Succeeded"
    assert after["form"]["outputs"]["parameters"] == [{"name": "approve", "value": "YES"}]
    both = {"nodes": {"form": {**FORM, "phase": "Succeeded"}}, "compressedNodes": packed}
    assert not suspended_nodes({"status": both})
    with pytest.raises(BadParameters, match="offloaded to the Argo server's database.*`argo resume far`"):
        resume_patch({"metadata": {"name": "far"}, "status": {"offloadNodeStatusVersion": "fnv:1"}}, {})


class Busy(UserClient):
    """A cluster client that simulates a concurrent update of the run after each of the first `times` reads."""

    def __init__(self, platform: Settings, times: int):
        super().__init__(Address(platform.kubeconfig, platform, None))
        self.platform, self.times = platform, times

    def workflow(self, name: str) -> Object:
        found = super().workflow(name)
        if self.times:
            self.times -= 1
            patch(self.platform, name, {"status": {"nodes": {"form": {"message": f"written {self.times}"}}}})
        return found


def test_resume_retries_after_a_conflict(platform: Settings) -> None:
    put_run(platform, "moves", "Running", [FORM])
    with pytest.raises(Exception, match=f"it kept changing .{TRIES} attempts.; try again"):
        resume(Busy(platform, TRIES), "moves", {"approve": "YES"})
    assert workflows(platform.home)["moves"]["status"]["nodes"]["form"]["phase"] == "Running"
    resume(Busy(platform, 2), "moves", {"approve": "YES"})
    form = workflows(platform.home)["moves"]["status"]["nodes"]["form"]
    assert (form["phase"], form["message"]) == ("Succeeded", "written 0")


def test_forbidden_request_error_suggests_asking_for_permission(platform: Settings, tmp_path: Path) -> None:
    put_run(platform, "mine", "Running", [FORM])
    run = workflows(platform.home)["mine"]
    with read_only_api(run) as port:
        file = tmp_path / "reader"
        file.write_text(platform.kubeconfig.read_text().replace(platform.api_tls_url, f"http://127.0.0.1:{port}"))
        for command in (["stop"], ["terminate"], ["resume", "-p", "approve=YES"]):
            done = call(platform, command[0], "mine", *command[1:], "--kubeconfig", str(file))
            assert done.returncode == 1 and "not allowed (403): User reader cannot patch" in done.stderr
            assert "ask for the permission" in done.stderr
        done = call(platform, "stop", "another", "--kubeconfig", str(file))
        assert (
            done.returncode == 1
            and "no run another in namespace tiphys, and you do not have permission to list" in done.stderr
        )


@contextmanager
def read_only_api(run: Object) -> Iterator[int]:
    """Run a fake API server that returns one run and forbids list and patch requests. Yield its port."""

    class Handler(Quiet):
        def do_GET(self) -> None:
            *_, collection, name = self.path.partition("?")[0].split("/")
            if (collection, name) == ("workflows", run["metadata"]["name"]):
                self._respond(200, run)
            elif name == "workflows":
                self._respond(403, {"message": "User reader cannot list resource workflows"})
            else:
                self._respond(404, {"message": "not found"})

        def do_PATCH(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self._respond(403, {"message": "User reader cannot patch resource workflows"})

        def _respond(self, status: int, body: Object) -> None:
            raw = json.dumps(body).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(raw)))
            self.end_headers()
            self.wfile.write(raw)

    with serving(Handler) as port:
        yield port
