"""Tests of the kubelet against a real API server, with real processes as containers."""

import base64
import signal
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from tests.help.local.pods import Cluster, cluster, condition, gone, main_status, phase_is, pod, signal_main, wait_pod
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import Conflict, NotFound
from tiphys.local.process.launch import LaunchError, exec_launch, main_process

pytestmark = pytest.mark.variation

FOREVER = "trap 'exit 0' TERM; echo up; while :; do sleep 600 & wait; done"
IGNORE_SIGTERM = "trap '' TERM; echo up; while :; do sleep 600 & wait; done"


@pytest.fixture(scope="module")
def platform(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster(tmp_path_factory.mktemp("kubelet"), "kubelet") as created:
        yield created


@pytest.fixture
async def kube(platform: Cluster) -> AsyncIterator[Kube]:
    async with Kube.from_home(platform.home) as client:
        await client.wait_ready()
        yield client
        for item in await client.list("pods", "tiphys"):
            if item["metadata"].get("finalizers"):
                patch = {"metadata": {"finalizers": None}}
                await client.patch("pods", item["metadata"]["name"], patch, "tiphys")
            with suppress(NotFound):
                await client.delete("pods", item["metadata"]["name"], "tiphys", grace=0)

        await eventually_async(lambda: not platform.processes(), "all processes to exit", interval=0.1)


def running(pod: dict[str, Any]) -> bool:
    return "running" in main_status(pod)["state"]


def log_of(platform: Cluster, pod: dict[str, Any], suffix: str = "log") -> str:
    try:
        return (platform.folder(pod) / f"main.{suffix}").read_text()
    except FileNotFoundError:
        return ""


async def test_a_step_runs_once_with_its_environment_and_files(platform: Cluster, kube: Kube) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys", "namespace": "tiphys"}}
    await kube.create("secrets", secret | {"data": {"word": base64.b64encode(b"s3cret").decode()}})
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "conf", "namespace": "tiphys"}}
    await kube.create("configmaps", config | {"data": {"my.cnf": "[mysqld]\n", "COLOUR": "blue"}})
    env = [
        {"name": "WORD", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "word"}}},
        {"name": "NONE", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "no", "optional": True}}},
        {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
        {"name": "KIND", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['kind']"}}},
        {"name": "BOTH", "value": "$(WORD)-$(IP)-$(UNKNOWN)-$$(WORD)"},
    ]
    created = await kube.create(
        "pods",
        pod(
            "step",
            'echo "$WORD ${NONE-unset} $IP $KIND $COLOUR"; echo "$BOTH"; cat etc/conf/my.cnf; exit 20',
            labels={"kind": "drill"},
            env=env,
            envFrom=[{"configMapRef": {"name": "conf"}}],
            volumes=[{"name": "c", "configMap": {"name": "conf", "items": [{"key": "my.cnf", "path": "my.cnf"}]}}],
            volumeMounts=[{"name": "c", "mountPath": "/etc/conf"}],
        ),
    )
    ended = await wait_pod(kube, "step", phase_is("Failed", "Succeeded"))
    address = ended["status"]["podIP"]
    assert log_of(platform, created) == (
        f"s3cret unset {address} drill blue\ns3cret-{address}-$(UNKNOWN)-$(WORD)\n[mysqld]\n"
    )
    assert ended["status"]["phase"] == "Failed"
    assert main_status(ended)["state"]["terminated"]["exitCode"] == 20
    assert main_status(ended)["state"]["terminated"]["reason"] == "Error"
    assert main_status(ended)["restartCount"] == 0
    assert address.startswith(f"127.{platform.settings.network}.1.")
    assert condition(ended, "PodScheduled")["status"] == "True"
    assert condition(ended, "Ready")["status"] == "False"
    launch = platform.folder(created) / "main.launch.json"
    assert launch.stat().st_mode & 0o077 == 0, "the launch file contains secrets"
    assert exec_launch(platform.home, created, "main", []).env["WORD"] == "s3cret"
    with pytest.raises(LaunchError, match="not been started"):
        exec_launch(platform.home, created, "other", ["true"])


async def test_step_image_gets_its_environment_and_folders(platform: Cluster, kube: Kube) -> None:
    script = 'echo "$KUBECONFIG $KUBERNETES_NAMESPACE"; echo 17 > "$STEP_OUTPUTS/n"; cd "$STEP_INPUTS"; cd "$TMPDIR"'
    created = await kube.create("pods", pod("image", script, image="registry.invalid/tiphys/step:0.1.0"))
    await wait_pod(kube, "image", phase_is("Succeeded"))
    assert (platform.folder(created) / "root/tmp/outputs/n").read_text() == "17\n"
    assert log_of(platform, created) == f"{platform.home}/kubeconfig tiphys\n"


async def test_pod_waits_with_a_reason_until_its_secret_exists(platform: Cluster, kube: Kube) -> None:
    env = [{"name": "W", "valueFrom": {"secretKeyRef": {"name": "later", "key": "word"}}}]
    created = await kube.create("pods", pod("waits", "echo $W", env=env))

    def refused(reason: str, word: str) -> Any:
        waiting = main_status
        return lambda pod: (
            waiting(pod)["state"].get("waiting", {}).get("reason") == reason
            and word in waiting(pod)["state"]["waiting"].get("message", "")
        )

    seen = await wait_pod(kube, "waits", refused("CreateContainerConfigError", "secret 'later' not found"))
    assert seen["status"]["phase"] == "Pending"
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "later", "namespace": "tiphys"}}
    await kube.create("secrets", secret | {"data": {"other": "eA=="}})
    await wait_pod(kube, "waits", refused("CreateContainerConfigError", "'word'"))
    await kube.patch("secrets", "later", {"data": {"word": "aGVsbG8="}}, "tiphys")
    await wait_pod(kube, "waits", phase_is("Succeeded"))
    assert log_of(platform, created) == "hello\n"


async def test_unknown_image_error_lists_the_supported_images(kube: Kube) -> None:
    await kube.create("pods", pod("image2", "true", image="docker.io/library/nginx:1"))
    seen = await wait_pod(
        kube, "image2", lambda pod: main_status(pod)["state"].get("waiting", {}).get("reason") == "ImagePullBackOff"
    )
    assert "*/tiphys/step:*" in main_status(seen)["state"]["waiting"]["message"]


async def test_missing_program_fails_the_pod(kube: Kube) -> None:
    await kube.create("pods", pod("nothing", ["no-such-program"]))
    ended = await wait_pod(kube, "nothing", phase_is("Failed"))
    terminated = main_status(ended)["state"]["terminated"]
    assert (terminated["exitCode"], terminated["reason"]) == (128, "StartError")
    assert "no-such-program" in terminated["message"]


async def test_first_restart_is_immediate_and_second_backs_off(platform: Cluster, kube: Kube) -> None:
    script = "echo run; sleep 0.05; exit 3"
    created = await kube.create("pods", pod("crash", script, restartPolicy="OnFailure"))
    seen = await wait_pod(
        kube, "crash", lambda pod: main_status(pod)["state"].get("waiting", {}).get("reason") == "CrashLoopBackOff"
    )
    assert main_status(seen)["restartCount"] == 1
    assert main_status(seen)["lastState"]["terminated"]["exitCode"] == 3
    assert seen["status"]["phase"] == "Running"
    assert condition(seen, "Ready")["status"] == "False"
    assert log_of(platform, created, "log") == log_of(platform, created, "prev.log") == "run\n"


async def test_killed_container_restarts_with_a_new_container_id(platform: Cluster, kube: Kube) -> None:
    created = await kube.create("pods", pod("server", FOREVER, restartPolicy="Always"))
    before = await wait_pod(kube, "server", running)
    assert condition(before, "Ready")["status"] == "True"
    await eventually_async(lambda: log_of(platform, created))
    signal_main(platform, created["metadata"]["uid"], signal.SIGKILL)
    after = await wait_pod(kube, "server", lambda pod: running(pod) and main_status(pod)["restartCount"] == 1)
    assert main_status(after)["containerID"] != main_status(before)["containerID"]
    assert main_status(after)["lastState"]["terminated"]["exitCode"] == 137
    assert after["status"]["podIP"] == before["status"]["podIP"]


async def test_init_containers_run_in_order_before_the_main_container(platform: Cluster, kube: Kube) -> None:
    def init(name: str, script: str) -> dict[str, Any]:
        return {"name": name, "image": "localhost/host:1", "command": ["sh", "-c", script]}

    inits = [init("one", "sleep 0.1; echo 1 >> data/order"), init("two", "echo 2 >> data/order")]
    volume: dict[str, Any] = {"volumes": [{"name": "d", "emptyDir": {}}]}
    mount = {"volumeMounts": [{"name": "d", "mountPath": "/data"}]}
    inits = [item | mount for item in inits]
    created = await kube.create("pods", pod("inits", "cat data/order", initContainers=inits, **volume, **mount))
    ended = await wait_pod(kube, "inits", phase_is("Succeeded"))
    assert log_of(platform, created) == "1\n2\n"
    assert [status["ready"] for status in ended["status"]["initContainerStatuses"]] == [True, True]
    await kube.create("pods", pod("badinit", "true", initContainers=[init("one", "exit 4"), init("two", "true")]))
    ended = await wait_pod(kube, "badinit", phase_is("Failed"))
    assert "waiting" in main_status(ended)["state"]
    assert condition(ended, "Initialized")["status"] == "False"


async def test_readiness_follows_the_probe_and_readiness_gates(platform: Cluster, kube: Kube) -> None:
    probe = {"exec": {"command": ["test", "-e", "ready"]}, "periodSeconds": 1, "failureThreshold": 1}
    gates = [{"conditionType": "mysql.oracle.com/configured"}]
    created = await kube.create("pods", pod("probed", FOREVER, readinessProbe=probe, readinessGates=gates))
    seen = await wait_pod(kube, "probed", running)
    assert condition(seen, "Ready")["status"] == "False"
    (platform.folder(created) / "root/ready").touch()
    seen = await wait_pod(kube, "probed", lambda pod: condition(pod, "ContainersReady").get("status") == "True")
    assert condition(seen, "Ready")["reason"] == "ReadinessGatesNotReady"
    while True:
        fresh = await kube.get("pods", "probed", "tiphys")
        fresh["status"]["conditions"].append({"type": "mysql.oracle.com/configured", "status": "True"})
        try:
            await kube.replace("pods", fresh, "status")
            break
        except Conflict:
            continue
    seen = await wait_pod(kube, "probed", lambda pod: condition(pod, "Ready").get("status") == "True")
    (platform.folder(created) / "root/ready").unlink()
    seen = await wait_pod(kube, "probed", lambda pod: condition(pod, "Ready").get("status") == "False")
    assert condition(seen, "mysql.oracle.com/configured")["status"] == "True"
    assert main_status(seen)["restartCount"] == 0


async def test_overwritten_ready_condition_is_restored(kube: Kube) -> None:
    await kube.create("pods", pod("stubborn", FOREVER))
    await wait_pod(kube, "stubborn", running)
    wrong = {"conditions": [{"type": "Ready", "status": "False"}, {"type": "theirs", "status": "True"}]}
    await kube.patch("pods", "stubborn", {"status": wrong}, "tiphys", "status")
    seen = await wait_pod(kube, "stubborn", lambda pod: condition(pod, "Ready").get("status") == "True")
    assert condition(seen, "theirs")["status"] == "True"


async def test_a_failed_liveness_probe_restarts_the_container(kube: Kube) -> None:
    probe = {"exec": {"command": ["sh", "-c", "exit 1"]}, "periodSeconds": 1, "failureThreshold": 1}
    await kube.create("pods", pod("dead", FOREVER, livenessProbe=probe, restartPolicy="Always"))
    # Do not wait for the state Running, because the probe can end each new container between two reads.
    await wait_pod(kube, "dead", lambda pod: main_status(pod)["restartCount"] >= 1)


async def test_tcp_and_http_probes_use_the_pod_ip(kube: Kube) -> None:
    serve = (
        "import http.server, os\n"
        "http.server.HTTPServer((os.environ['IP'], 8099), http.server.SimpleHTTPRequestHandler).serve_forever()"
    )
    await kube.create(
        "pods",
        pod(
            "http",
            ["python3", "-c", serve],
            env=[{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
            ports=[{"name": "web", "containerPort": 8099}],
            startupProbe={"tcpSocket": {"port": 8099}, "periodSeconds": 1, "failureThreshold": 30},
            readinessProbe={"httpGet": {"port": "web", "path": "/"}, "periodSeconds": 1, "timeoutSeconds": 5},
        ),
    )
    seen = await wait_pod(kube, "http", lambda pod: condition(pod, "Ready").get("status") == "True")
    with socket.create_connection((seen["status"]["podIP"], 8099), timeout=5):
        pass


async def test_deletion_runs_the_hook_then_sigterm_and_removes_the_folder(
    platform: Cluster, kube: Kube, tmp_path: Path
) -> None:
    events = tmp_path / "diary"
    script = f"trap 'echo term >> {events}; exit 0' TERM; echo up; while :; do sleep 600 & wait; done"
    hook = {"preStop": {"exec": {"command": ["sh", "-c", f"echo hook $TIPHYS_MAIN_PID >> {events}"]}}}
    created = await kube.create("pods", pod("polite", script, lifecycle=hook))
    await wait_pod(kube, "polite", running)
    await eventually_async(lambda: log_of(platform, created))
    pid = main_process(platform.home, created["metadata"]["uid"], "main")
    await kube.delete("pods", "polite", "tiphys")
    await gone(kube, "pods", "polite")
    assert events.read_text() == f"hook {pid}\nterm\n"
    await eventually_async(lambda: not platform.folder(created).exists())


async def test_process_ignoring_sigterm_is_killed_with_its_children(platform: Cluster, kube: Kube) -> None:
    script = f"setsid sleep 71 & {IGNORE_SIGTERM}"
    created = await kube.create("pods", pod("deaf", script, finalizers=["tests/hold"]))
    await wait_pod(kube, "deaf", running)
    await eventually_async(lambda: log_of(platform, created))
    await kube.delete("pods", "deaf", "tiphys", grace=1)
    ended = await wait_pod(kube, "deaf", phase_is("Failed"))
    assert main_status(ended)["state"]["terminated"]["exitCode"] == 137
    await eventually_async(lambda: not platform.processes(), interval=0.1)
    assert log_of(platform, created) == "up\n", "the folder must exist as long as the pod does"
    await kube.patch("pods", "deaf", {"metadata": {"finalizers": None}}, "tiphys")
    await gone(kube, "pods", "deaf")
    await eventually_async(lambda: not platform.folder(created).exists())


async def test_pod_fails_after_its_active_deadline(kube: Kube) -> None:
    await kube.create("pods", pod("old", FOREVER, activeDeadlineSeconds=1))
    ended = await wait_pod(kube, "old", phase_is("Failed"))
    assert ended["status"]["reason"] == "DeadlineExceeded"


async def test_released_pod_ip_is_not_reused_immediately(kube: Kube) -> None:
    seen = []
    for number in range(4):
        await kube.create("pods", pod(f"a{number}", "true"))
        ended = await wait_pod(kube, f"a{number}", phase_is("Succeeded"))
        seen.append(ended["status"]["podIP"])
    assert len(set(seen)) == 4


async def test_recreated_pod_waits_for_the_processes_of_its_predecessor(platform: Cluster, kube: Kube) -> None:
    first = await kube.create("pods", pod("twin", IGNORE_SIGTERM))
    await eventually_async(lambda: log_of(platform, first))
    await kube.delete("pods", "twin", "tiphys", grace=0)
    script = f"kill -0 {main_process(platform.home, first['metadata']['uid'], 'main')} && exit 1; exit 0"
    await kube.create("pods", pod("twin", script))
    await wait_pod(kube, "twin", phase_is("Succeeded"))


async def test_restarted_kubelet_adopts_processes_and_reads_missed_exit_codes(platform: Cluster, kube: Kube) -> None:
    stays = await kube.create("pods", pod("stays", FOREVER, restartPolicy="Always"))
    ends = await kube.create("pods", pod("ends", "while [ ! -e go ]; do sleep 0.02; done; exit 5"))
    goes = await kube.create("pods", pod("goes", IGNORE_SIGTERM))
    before = [await wait_pod(kube, name, running) for name in ("stays", "ends", "goes")]
    for item in (stays, goes):
        await eventually_async(lambda item=item: log_of(platform, item))
    pid = main_process(platform.home, stays["metadata"]["uid"], "main")
    platform.kill("kubelet")
    try:
        (platform.folder(ends) / "root/go").touch()
        await eventually_async(lambda: log_of(platform, ends, "exit"))
        await kube.delete("pods", "goes", "tiphys", grace=0)
    finally:
        platform.start("kubelet")
    ended = await wait_pod(kube, "ends", phase_is("Failed"))
    assert main_status(ended)["state"]["terminated"]["exitCode"] == 5
    await eventually_async(lambda: not platform.folder(goes).exists())
    new = await kube.create("pods", pod("new", "true"))
    new = await wait_pod(kube, "new", phase_is("Succeeded"))
    assert new["status"]["podIP"] not in [item["status"]["podIP"] for item in before]
    after = await kube.get("pods", "stays", "tiphys")
    assert main_process(platform.home, stays["metadata"]["uid"], "main") == pid
    assert main_status(after) == main_status(before[0])
    signal_main(platform, stays["metadata"]["uid"], signal.SIGKILL)
    again = await wait_pod(kube, "stays", lambda pod: running(pod) and main_status(pod)["restartCount"] == 1)
    assert main_status(again)["lastState"]["terminated"]["exitCode"] == 137


async def test_container_restarts_while_the_api_server_is_down(platform: Cluster, kube: Kube) -> None:
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "colours", "namespace": "tiphys"}}
    await kube.create("configmaps", config | {"data": {"COLOUR": "green"}})
    source = [{"configMapRef": {"name": "colours"}}]
    script = f"echo $COLOUR; {FOREVER}"
    created = await kube.create("pods", pod("alone", script, restartPolicy="Always", envFrom=source))
    await wait_pod(kube, "alone", running)
    await eventually_async(lambda: log_of(platform, created))
    platform.kill("apiserver")
    try:
        signal_main(platform, created["metadata"]["uid"], signal.SIGKILL)
        await eventually_async(
            lambda: log_of(platform, created, "prev.log") and log_of(platform, created) == "green\nup\n"
        )
    finally:
        platform.start("apiserver")
    await kube.wait_ready()
    await wait_pod(kube, "alone", lambda pod: running(pod) and main_status(pod)["restartCount"] == 1)


async def test_restarted_kubelet_finishes_a_pod_termination(platform: Cluster, kube: Kube) -> None:
    created = await kube.create("pods", pod("stopping", IGNORE_SIGTERM, terminationGracePeriodSeconds=60))
    await eventually_async(lambda: log_of(platform, created))
    await kube.delete("pods", "stopping", "tiphys", grace=2)
    await eventually_async(lambda: "stop_began" in (platform.folder(created) / "pod.json").read_text())
    platform.kill("kubelet")
    platform.start("kubelet")
    await gone(kube, "pods", "stopping")
    await eventually_async(lambda: not platform.processes(), interval=0.1)


async def test_nodes_are_registered_and_ready(kube: Kube) -> None:
    nodes = await kube.list("nodes")
    assert [node["metadata"]["name"] for node in nodes] == ["node-1", "node-2", "node-3"]
    assert all(condition(node, "Ready")["status"] == "True" for node in nodes)
    assert nodes[0]["metadata"]["labels"]["kubernetes.io/hostname"] == "node-1"


async def test_unsupported_field_is_reported_with_its_path(kube: Kube) -> None:
    hook = {"postStart": {"exec": {"command": ["true"]}}}
    await kube.create("pods", pod("hook", "true", lifecycle=hook))
    seen = await wait_pod(kube, "hook", lambda pod: main_status(pod)["state"].get("waiting", {}).get("message"))
    assert "containers[main].lifecycle.postStart" in main_status(seen)["state"]["waiting"]["message"]
