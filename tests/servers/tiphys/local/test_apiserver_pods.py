"""Tests of pod subresources (eviction, binding, logs and exec) and the scale subresource of workloads."""

import json
import os
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kubernetes import client, config
from kubernetes.client.rest import ApiException
from kubernetes.stream import stream

from tests.help.local.apiserver import ApiServer, pod
from tests.help.waiting import eventually
from tiphys.local.apiserver.logs import _start_of_tail
from tiphys.local.process.launch import Launch, save_launch

NAMESPACE = "default"


@pytest.fixture
def core(api: ApiServer) -> Iterator[client.CoreV1Api]:
    with config.new_client_from_config(str(api.settings.kubeconfig)) as api_client:
        created = client.CoreV1Api(api_client)
        yield created
        created.delete_collection_namespaced_pod(NAMESPACE, grace_period_seconds=0)
        client.PolicyV1Api(api_client).delete_collection_namespaced_pod_disruption_budget(NAMESPACE)


def running(api: ApiServer, core: client.CoreV1Api, name: str = "a", ready: str = "True") -> Any:
    """Create a pod that appears to be running.

    Like a kubelet, this sets the pod's status and writes the launch file, which the API server needs for exec.
    """
    core.create_namespaced_pod(NAMESPACE, pod(name, NAMESPACE, nodeName="node-1"))
    status = {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": ready}],
        "containerStatuses": [
            {
                "name": "main",
                "image": "x",
                "imageID": "x",
                "ready": True,
                "restartCount": 0,
                "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}},
            }
        ],
    }
    created = core.patch_namespaced_pod_status(name, NAMESPACE, {"status": status})
    folder = api.home / "pods" / created.metadata.uid
    (folder / "root").mkdir(parents=True)
    launch = Launch(["sleep"], {"PATH": os.environ["PATH"], "ROOM": "pod"}, folder / "root")
    save_launch(api.home, created.metadata.uid, "main", launch)
    return created


def budget(core: client.CoreV1Api, allowed: int, name: str = "guard", **status: Any) -> None:
    policy = client.PolicyV1Api(core.api_client)
    body = {"metadata": {"name": name}, "spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "x"}}}}
    policy.create_namespaced_pod_disruption_budget(NAMESPACE, body)
    payload = {"disruptionsAllowed": allowed, "observedGeneration": 1, "currentHealthy": 2, "desiredHealthy": 2}
    payload |= {"expectedPods": 3, **status}
    policy.patch_namespaced_pod_disruption_budget_status(name, NAMESPACE, {"status": payload})


def evict(core: client.CoreV1Api, name: str = "a", **extra: Any) -> Any:
    body = {"metadata": {"name": name, "namespace": NAMESPACE}, **extra}
    return core.create_namespaced_pod_eviction(name, NAMESPACE, body)


# --- eviction


def test_eviction_is_allowed_until_the_disruption_budget_is_used_up(api: ApiServer, core: client.CoreV1Api) -> None:
    for name in ("a", "b"):
        running(api, core, name)
    budget(core, allowed=1)
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_timestamp is None
    core.create_namespaced_pod_eviction("a", NAMESPACE, {"metadata": {"name": "a"}}, dry_run="All")
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_timestamp is None
    evict(core, "a")
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_timestamp
    left = client.PolicyV1Api(core.api_client).read_namespaced_pod_disruption_budget("guard", NAMESPACE).status
    assert left.disruptions_allowed == 0 and list(left.disrupted_pods) == ["a"]
    with pytest.raises(ApiException) as error:
        evict(core, "b")
    payload = json.loads(error.value.body)
    assert error.value.status == 429 and payload["reason"] == "TooManyRequests"
    assert payload["message"] == "Cannot evict pod as it would violate the pod's disruption budget."
    assert payload["details"]["causes"] == [
        {
            "reason": "DisruptionBudget",
            "message": "The disruption budget guard needs 2 healthy pods and has 2 currently",
        }
    ]
    assert core.read_namespaced_pod("b", NAMESPACE).metadata.deletion_timestamp is None


def test_eviction_is_rejected_until_the_budget_has_been_observed(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core)
    budget(core, allowed=1, observedGeneration=0)
    with pytest.raises(ApiException) as error:
        evict(core)
    assert error.value.status == 429 and error.value.headers["Retry-After"] == "10"
    assert "is still being processed" in error.value.body


def test_unready_pod_can_be_evicted_if_enough_pods_are_healthy(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core, ready="False")
    budget(core, allowed=0, currentHealthy=1)
    with pytest.raises(ApiException, match="needs 2 healthy pods and has 1 currently"):
        evict(core)
    payload = {"status": {"currentHealthy": 2}}
    client.PolicyV1Api(core.api_client).patch_namespaced_pod_disruption_budget_status("guard", NAMESPACE, payload)
    evict(core)


def test_eviction_without_a_budget_or_of_a_finished_pod_is_a_deletion(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core)
    evict(core, deleteOptions={"gracePeriodSeconds": 7})
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_grace_period_seconds == 7
    budget(core, allowed=0)
    running(api, core, "b")
    core.patch_namespaced_pod_status("b", NAMESPACE, {"status": {"phase": "Succeeded"}})
    evict(core, "b")
    with pytest.raises(ApiException, match="not found"):
        evict(core, "b")
    budget(core, allowed=1, name="second")
    running(api, core, "c")
    with pytest.raises(ApiException, match="more than one PodDisruptionBudget"):
        evict(core, "c")


# --- binding and scale


def test_a_pod_is_bound_to_a_node_once(core: client.CoreV1Api) -> None:
    core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE))
    body = {"metadata": {"name": "a"}, "target": {"kind": "Node", "name": "node-2"}}
    core.create_namespaced_pod_binding("a", NAMESPACE, body, _preload_content=False)
    bound = core.read_namespaced_pod("a", NAMESPACE)
    assert bound.spec.node_name == "node-2"
    assert [(item.type, item.status) for item in bound.status.conditions] == [("PodScheduled", "True")]
    with pytest.raises(ApiException, match="already assigned to node"):
        core.create_namespaced_pod_binding("a", NAMESPACE, body, _preload_content=False)


def test_scale_subresource_reads_and_updates_the_statefulset(core: client.CoreV1Api) -> None:
    apps = client.AppsV1Api(core.api_client)
    template = {"metadata": {"labels": {"app": "w"}}, "spec": {"containers": [{"name": "m", "image": "i:1"}]}}
    spec = {"serviceName": "w", "selector": {"matchLabels": {"app": "w"}}, "template": template}
    apps.create_namespaced_stateful_set(NAMESPACE, {"metadata": {"name": "w"}, "spec": spec})
    scale = apps.read_namespaced_stateful_set_scale("w", NAMESPACE)
    assert (scale.spec.replicas, scale.status.selector) == (1, "app=w")
    apps.patch_namespaced_stateful_set_scale("w", NAMESPACE, {"spec": {"replicas": 5}})
    scaled = apps.read_namespaced_stateful_set("w", NAMESPACE)
    assert scaled.spec.replicas == 5 and scaled.metadata.generation == 2
    with pytest.raises(ApiException, match="the object has been modified"):
        apps.replace_namespaced_stateful_set_scale("w", NAMESPACE, scale)
    with pytest.raises(ApiException, match="greater than or equal to 0"):
        apps.patch_namespaced_stateful_set_scale("w", NAMESPACE, {"spec": {"replicas": -1}})
    wrong = {**spec, "selector": {"matchLabels": {"app": "other"}}}
    with pytest.raises(ApiException, match="does not match template"):
        apps.create_namespaced_stateful_set(NAMESPACE, {"metadata": {"name": "v"}, "spec": wrong})
    with pytest.raises(ApiException, match="updates to statefulset spec for fields other than"):
        apps.patch_namespaced_stateful_set("w", NAMESPACE, {"spec": {"serviceName": "v"}})
    apps.delete_namespaced_stateful_set("w", NAMESPACE)


# --- logs


def test_log_supports_tail_limit_and_previous(api: ApiServer, core: client.CoreV1Api) -> None:
    created = running(api, core)
    folder = api.home / "pods" / created.metadata.uid
    with pytest.raises(ApiException, match="is waiting to start"):
        core.read_namespaced_pod_log("a", NAMESPACE)
    (folder / "main.log").write_text("".join(f"line {number}\n" for number in range(100)))
    assert core.read_namespaced_pod_log("a", NAMESPACE, container="main").count("\n") == 100
    assert core.read_namespaced_pod_log("a", NAMESPACE, tail_lines=2) == "line 98\nline 99\n"
    assert core.read_namespaced_pod_log("a", NAMESPACE, limit_bytes=4) == "line"
    with pytest.raises(ApiException, match="previous terminated container"):
        core.read_namespaced_pod_log("a", NAMESPACE, previous=True)
    (folder / "main.prev.log").write_text("before\n")
    assert core.read_namespaced_pod_log("a", NAMESPACE, previous=True) == "before\n"
    for error in ({"since_seconds": 3}, {"timestamps": True}):
        with pytest.raises(ApiException, match="is not supported"):
            core.read_namespaced_pod_log("a", NAMESPACE, **error)
    with pytest.raises(ApiException, match="container other is not valid for pod a"):
        core.read_namespaced_pod_log("a", NAMESPACE, container="other")


@pytest.mark.parametrize(
    "text",
    [
        "",
        "\n",
        "a",
        "a\n",
        "a\nb",
        "a\nb\n",
        "\n\n\n",
        pytest.param("x" * 600_000 + "\ny\n" + "z" * 300_000, id="long"),
    ],
)
@pytest.mark.parametrize("lines", [0, 1, 2, 3, 9])
def test_the_tail_of_a_file_is_found_from_its_end(tmp_path: Path, text: str, lines: int) -> None:
    (tmp_path / "log").write_text(text)
    with (tmp_path / "log").open("rb") as file:
        file.seek(_start_of_tail(file, lines))
        found = file.read().decode()
    wanted = text.splitlines(keepends=True)[-lines:] if lines else []
    assert found == "".join(wanted)


def test_a_followed_log_ends_when_the_container_does(api: ApiServer, core: client.CoreV1Api) -> None:
    created = running(api, core)
    log = api.home / "pods" / created.metadata.uid / "main.log"
    log.write_text("first\n")
    seen: list[str] = []

    def follow() -> None:
        response = core.read_namespaced_pod_log("a", NAMESPACE, follow=True, _preload_content=False)
        seen.extend(line.decode() for line in response)

    following = threading.Thread(target=follow)
    following.start()
    for number in range(3):
        with log.open("a") as file:
            file.write(f"more {number}\n")
        time.sleep(0.05)
    ended = {"name": "main", "image": "x", "imageID": "x", "ready": False, "restartCount": 0}
    ended["state"] = {"terminated": {"exitCode": 0}}
    core.patch_namespaced_pod_status("a", NAMESPACE, {"status": {"containerStatuses": [ended]}})
    following.join(20)
    assert not following.is_alive()
    assert "".join(seen) == "first\nmore 0\nmore 1\nmore 2\n"


# --- exec


def run(core: client.CoreV1Api, *command: str, **extra: Any) -> Any:
    options = {"stdout": True, "stderr": True, "stdin": False, "tty": False, "_preload_content": False, **extra}
    return stream(core.connect_get_namespaced_pod_exec, "a", NAMESPACE, command=list(command), **options)


def close_session(session: Any) -> None:
    session.close()
    if session.sock.sock:  # websocket-client leaves the socket open if the server closes first.
        session.sock.sock.close()


def test_a_command_runs_in_the_containers_environment(api: ApiServer, core: client.CoreV1Api) -> None:
    created = running(api, core)
    session = run(core, "sh", "-c", "echo $ROOM; pwd; echo oops >&2; exit 3")
    session.run_forever(timeout=60)
    root = api.home / "pods" / created.metadata.uid / "root"
    assert session.read_stdout() == f"pod\n{root}\n" and session.read_stderr() == "oops\n"
    assert session.returncode == 3
    close_session(session)
    good = run(core, "true")
    good.run_forever(timeout=60)
    assert good.returncode == 0
    close_session(good)


def test_a_command_reads_its_input(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core)
    session = run(core, sys.executable, "-c", "print(sum(len(input()) for _ in range(2)))", stdin=True)
    session.write_stdin("x" * 200_000 + "\n")
    session.write_stdin("yy\n")
    session.run_forever(timeout=60)
    assert session.read_stdout() == "200002\n" and session.returncode == 0
    close_session(session)


def test_exec_with_tty_allocates_a_terminal(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core)
    session = run(core, "sh", "-c", "test -t 0 && test -t 1 && read x && echo got $x", stdin=True, tty=True)
    session.write_stdin("me\n")
    session.run_forever(timeout=60)
    assert "got me" in session.read_stdout() and session.returncode == 0
    close_session(session)


def test_exec_command_ends_when_its_client_disconnects(api: ApiServer, core: client.CoreV1Api) -> None:
    created = running(api, core)
    session = run(core, "sh", "-c", "echo $$ > pid; sleep 300")
    file = api.home / "pods" / created.metadata.uid / "root" / "pid"
    pid = int(eventually(lambda: file.exists() and file.read_text().strip(), "the command to start"))
    close_session(session)
    eventually(lambda: not Path(f"/proc/{pid}").exists(), "the command to exit")


def test_exec_fails_for_a_missing_program_pending_pod_or_plain_http(api: ApiServer, core: client.CoreV1Api) -> None:
    running(api, core)
    session = run(core, "/no/such/program")
    session.run_forever(timeout=60)
    with pytest.raises(Exception):  # noqa: B017 - the client raises an error if there is no exit code
        assert session.returncode is None
    close_session(session)
    core.create_namespaced_pod(NAMESPACE, pod("b", NAMESPACE))
    with pytest.raises(ApiException, match="is not running"):
        stream(core.connect_get_namespaced_pod_exec, "b", NAMESPACE, command=["true"])
    path = f"/api/v1/namespaces/{NAMESPACE}/pods/a/exec?command=true"
    code, body = api.request("POST", path)
    assert code == 400 and b"requires a WebSocket connection" in body
