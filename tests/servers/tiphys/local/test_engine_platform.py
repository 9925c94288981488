"""Tests of the engine process with the real API server, scheduler and kubelet. Steps are local shell commands."""

import asyncio
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
import yaml
from moto.server import ThreadedMotoServer

from tests.help.local.platform import NO_PUBLIC_CAS, new_home, running
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists
from tiphys.local.api.object_store import ArtifactStore
from tiphys.local.engine.model import pod_name
from tiphys.local.platform.supervisor import part_environment
from tiphys.local.process.settings import Settings

Json = dict[str, Any]
pytestmark = [pytest.mark.variation, pytest.mark.asyncio(loop_scope="module")]


class EngineProcess:
    """An engine process that tests can kill and restart."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with (self.settings.home / "engine.log").open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "tiphys.local.engine", "--home", str(self.settings.home)],
                stdout=log,
                stderr=log,
                env=part_environment(self.settings.home) | NO_PUBLIC_CAS,
            )

    def kill(self, how: int = signal.SIGKILL) -> int:
        assert self.process is not None
        self.process.send_signal(how)
        return self.process.wait(60)

    @property
    def log(self) -> str:
        return (self.settings.home / "engine.log").read_text()


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EngineProcess]:
    settings = new_home(tmp_path_factory.mktemp("home"))
    engine = EngineProcess(settings)
    with ExitStack() as stack:
        for part in ("apiserver", "controllers", "kubelet"):
            stack.enter_context(running(f"tiphys.local.{part}", settings))
        engine.start()
        yield engine
        assert engine.kill(signal.SIGTERM) == 0, "the engine did not shut down cleanly"
    faults = [line for line in engine.log.splitlines() if '"trace"' in line]
    assert not faults


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def kube(engine: EngineProcess) -> AsyncIterator[Kube]:
    async with Kube.from_home(engine.settings.home) as kube:
        await kube.wait_ready()
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tiphys"}}
        with suppress(AlreadyExists):
            await kube.create("namespaces", namespace)
        yield kube


async def submit(kube: Kube, name: str, spec: str | Json) -> None:
    manifest = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": name, "namespace": "tiphys"},
        "spec": yaml.safe_load(spec) if isinstance(spec, str) else spec,
    }
    await kube.create("workflows", manifest)


async def wait_for_workflow(kube: Kube, name: str, ready: Any) -> Json:
    """Wait until `ready(status)` is true, and return the workflow."""
    workflow: Json = {}

    async def is_ready() -> bool:
        nonlocal workflow
        workflow = await kube.get("workflows", name, "tiphys")
        return bool(ready(workflow.get("status") or {}))

    try:
        await eventually_async(is_ready, f"workflow {name}", interval=0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}; last status: {workflow.get('status')}") from error
    return workflow


async def wait_for_list(kube: Kube, resource: str, ready: Any, labels: str = "") -> list[Json]:
    """Wait until `ready(objects)` is true for the objects that match `labels`, and return them."""
    objects: list[Json] = []

    async def is_ready() -> bool:
        nonlocal objects
        objects = await kube.list(resource, "tiphys", labels=labels)
        return bool(ready(objects))

    await eventually_async(is_ready, f"{resource} {labels}", interval=0.1)
    return objects


def wait_for_file(path: Path) -> str:
    """Return a shell command that blocks until `path` exists."""
    return f"while [ ! -e {path} ]; do sleep 0.1; done"


def ended(status: Json) -> bool:
    return bool(status.get("finishedAt"))


def node(workflow: Json, name: str) -> Json:
    return next(n for n in workflow["status"]["nodes"].values() if n["displayName"] == name)


def phase_of(name: str, phase: str) -> Any:
    def ready(status: Json) -> bool:
        return any(n["displayName"] == name and n["phase"] == phase for n in (status.get("nodes") or {}).values())

    return ready


def shell(name: str, command: str, **extra: Any) -> Json:
    container = {"image": "localhost/host:1", "command": ["sh", "-c"], "args": [command]}
    return {"name": name, "container": container, **extra}


def sequence(*templates: Json, **spec: Any) -> Json:
    """Return a workflow spec that runs the templates in sequence."""
    steps = [[{"name": item["name"], "template": item["name"]}] for item in templates]
    return {"entrypoint": "main", "templates": [{"name": "main", "steps": steps}, *templates], **spec}


FLOW = """
entrypoint: main
onExit: bye
arguments: {parameters: [{name: who, value: world}]}
templates:
- name: main
  steps:
  - - {name: a, template: say, arguments: {parameters: [{name: x, value: "{{workflow.parameters.who}}"}]}}
  - - {name: b, template: say, arguments: {parameters: [{name: x, value: "hello {{steps.a.outputs.parameters.out}}"}]}}
    - {name: c, template: say, when: "{{steps.a.outputs.parameters.out}} == moon"}
- name: say
  inputs: {parameters: [{name: x}]}
  outputs: {parameters: [{name: out, globalName: said, valueFrom: {path: /tmp/outputs/out}}]}
  container:
    image: localhost/host:1
    command: [sh, -c]
    args: ['mkdir -p tmp/outputs; echo "$SAID" > tmp/outputs/out; echo "$SAID"']
    env: [{name: SAID, value: "{{inputs.parameters.x}}"}]
- name: bye
  container: {image: "localhost/host:1", command: [sh, -c], args: ["test {{workflow.status}} = Succeeded"]}
"""


async def test_workflow_passes_parameters_skips_steps_and_releases_its_pods(kube: Kube) -> None:
    await submit(kube, "flow", FLOW)
    workflow = await wait_for_workflow(kube, "flow", ended)
    assert workflow["status"]["phase"] == "Succeeded", workflow["status"]
    assert workflow["status"]["outputs"]["parameters"] == [{"name": "said", "value": "hello world"}]
    assert node(workflow, "c")["phase"] == "Skipped"
    assert node(workflow, "b")["outputs"]["exitCode"] == "0" and node(workflow, "b")["hostNodeName"]

    def released(pods: list[Json]) -> bool:
        assert len(pods) == 3
        return not any(pod["metadata"].get("finalizers") for pod in pods)

    # The engine removes the pods' finalizers after it has written the workflow's final status.
    await wait_for_list(kube, "pods", released, "workflows.argoproj.io/workflow=flow")


async def test_killed_engine_resumes_and_runs_no_step_twice(kube: Kube, engine: EngineProcess, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    steps = [shell(f"s{n}", f"echo s{n} >> {ledger}; sleep 0.3") for n in range(5)]
    wait = {"name": "wait", "suspend": {"duration": "1s"}}
    await submit(kube, "killed", sequence(*steps[:3], wait, *steps[3:]))
    for pause in (0.02, 0.35, 0.6, 0.9, 1.2):
        await asyncio.sleep(pause)
        engine.kill()
        await asyncio.sleep(0.1)
        engine.start()
    workflow = await wait_for_workflow(kube, "killed", ended)
    assert workflow["status"]["phase"] == "Succeeded", workflow["status"]
    assert ledger.read_text().split() == ["s0", "s1", "s2", "s3", "s4"]


async def test_result_of_a_step_that_ended_while_the_engine_was_down_is_kept(
    kube: Kube, engine: EngineProcess, tmp_path: Path
) -> None:
    command = f"echo ran >> {tmp_path}/ledger; mkdir -p tmp; echo fine > tmp/out"
    outputs = {"parameters": [{"name": "o", "globalName": "o", "valueFrom": {"path": "/tmp/out"}}]}
    await submit(kube, "away", sequence(shell("a", f"{wait_for_file(tmp_path / 'go')}; {command}", outputs=outputs)))
    await wait_for_workflow(kube, "away", phase_of("a", "Running"))
    engine.kill()
    (tmp_path / "go").touch()
    [pod] = await wait_for_list(
        kube, "pods", lambda pods: pods[0]["status"]["phase"] == "Succeeded", "workflows.argoproj.io/workflow=away"
    )
    # The finalizer keeps the pod until the engine has read its outputs.
    await kube.delete("pods", pod["metadata"]["name"], "tiphys")
    engine.start()
    workflow = await wait_for_workflow(kube, "away", ended)
    assert workflow["status"]["outputs"]["parameters"] == [{"name": "o", "value": "fine"}]
    assert (tmp_path / "ledger").read_text() == "ran\n"


async def test_a_lock_is_never_held_twice_across_restarts(kube: Kube, engine: EngineProcess, tmp_path: Path) -> None:
    inside = tmp_path / "inside"
    critical = shell("a", f"mkdir {inside} || exit 9; {wait_for_file(tmp_path / 'go')}; sleep 0.4; rmdir {inside}")
    lock = {"mutexes": [{"name": "m"}]}
    for n in range(4):
        await submit(kube, f"lock{n}", sequence(critical, synchronization=lock))
    waiting = await wait_for_workflow(kube, "lock3", lambda status: status.get("phase") == "Pending")
    assert waiting["status"]["message"] == "Waiting for tiphys/Mutex/m lock. Lock status: 0/1"
    (tmp_path / "go").touch()
    for _ in range(2):
        await asyncio.sleep(0.5)
        engine.kill()
        engine.start()
    ends = [await wait_for_workflow(kube, f"lock{n}", ended) for n in range(4)]
    assert [workflow["status"]["phase"] for workflow in ends] == ["Succeeded"] * 4
    starts = [workflow["status"]["startedAt"] for workflow in ends]
    assert starts == sorted(starts)


async def test_stop_lets_a_step_finish_its_work_and_runs_the_exit_handler(
    kube: Kube, engine: EngineProcess, tmp_path: Path
) -> None:
    trapped = tmp_path / "trapped"
    command = f"trap 'mkdir -p tmp; echo ABORTED > tmp/v; exit 22' TERM; echo begun; touch {trapped}; sleep 600 & wait"
    outputs = {"parameters": [{"name": "verdict", "globalName": "verdict", "valueFrom": {"path": "/tmp/v"}}]}
    bye = shell("bye", "test '{{workflow.outputs.parameters.verdict}}' = ABORTED")
    spec = sequence(shell("a", command, outputs=outputs), onExit="bye")
    spec["templates"].append(bye)
    await submit(kube, "stopped", spec)
    await wait_for_workflow(kube, "stopped", phase_of("a", "Running"))
    await eventually_async(trapped.exists)
    await kube.patch("workflows", "stopped", {"spec": {"shutdown": "Stop"}}, "tiphys")
    workflow = await wait_for_workflow(kube, "stopped", ended)
    assert (workflow["status"]["phase"], workflow["status"]["message"]) == ("Failed", "Stopped with strategy 'Stop'")
    assert node(workflow, "stopped.onExit")["phase"] == "Succeeded"
    assert workflow["status"]["outputs"]["parameters"] == [{"name": "verdict", "value": "ABORTED"}]
    pods = await kube.list("pods", "tiphys", labels="workflows.argoproj.io/workflow=stopped")
    assert len(pods) == 2, "the stopped pod must be kept for inspection"
    pod = next(
        pod for pod in pods if "onexit" not in pod["metadata"]["name"].lower() and "-a-" in pod["metadata"]["name"]
    )
    assert "begun" in (engine.settings.pod_folder(pod["metadata"]["uid"]) / "main.log").read_text()


async def test_evicted_step_ends_in_error_and_is_retried(kube: Kube, tmp_path: Path) -> None:
    flag = tmp_path / "flag"
    retry = {"limit": 2, "retryPolicy": "OnError"}
    await submit(
        kube, "evicted", sequence(shell("a", f"test -e {flag} || (touch {flag}; sleep 60)", retryStrategy=retry))
    )
    workflow = await wait_for_workflow(kube, "evicted", phase_of("a(0)", "Running"))
    await eventually_async(flag.exists)
    [pod] = await kube.list("pods", "tiphys", labels="workflows.argoproj.io/workflow=evicted")
    await kube.delete("pods", pod["metadata"]["name"], "tiphys", grace=1)
    workflow = await wait_for_workflow(kube, "evicted", ended)
    assert workflow["status"]["phase"] == "Succeeded"
    assert (node(workflow, "a(0)")["phase"], node(workflow, "a(0)")["message"]) == ("Error", "pod deleted")
    assert node(workflow, "a(1)")["phase"] == "Succeeded"


async def test_deleting_a_workflow_deletes_its_pods_and_releases_its_lock(kube: Kube) -> None:
    spec = sequence(shell("a", "trap 'exit 0' TERM; sleep 60 & wait"), synchronization={"mutexes": [{"name": "gone"}]})
    await submit(kube, "gone", spec)
    await wait_for_workflow(kube, "gone", phase_of("a", "Running"))
    await submit(kube, "heir", sequence(shell("a", "true"), synchronization={"mutexes": [{"name": "gone"}]}))
    await kube.delete("workflows", "gone", "tiphys")
    assert (await wait_for_workflow(kube, "heir", ended))["status"]["phase"] == "Succeeded"
    await wait_for_list(kube, "pods", lambda pods: not pods, "workflows.argoproj.io/workflow=gone")


async def test_pod_rejected_by_the_api_server_makes_its_node_an_error(kube: Kube) -> None:
    bad = shell("a", "true", metadata={"labels": {"bad label!": "x"}})
    await submit(kube, "refused", sequence(bad))
    workflow = await wait_for_workflow(kube, "refused", ended)
    assert node(workflow, "a")["phase"] == "Error"
    assert "bad label!" in node(workflow, "a")["message"]


async def test_missed_schedule_runs_once(kube: Kube, engine: EngineProcess) -> None:
    cron = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "CronWorkflow",
        "metadata": {"name": "nightly", "namespace": "tiphys"},
        "spec": {
            "schedules": ["0 0 * * *"],
            "startingDeadlineSeconds": 86400,
            "concurrencyPolicy": "Forbid",
            "workflowSpec": sequence(shell("a", "echo {{workflow.scheduledTime}}")),
        },
        "status": {"lastScheduledTime": "2026-01-01T00:00:00Z"},
    }
    await kube.create("cronworkflows", cron)
    [cron] = await wait_for_list(kube, "cronworkflows", lambda crons: crons[0]["status"].get("succeeded"))
    status = cron["status"]
    assert (status["succeeded"], status["failed"], status["active"]) == (1, 0, [])
    assert status["lastScheduledTime"] > "2026-01-01T00:00:00Z"
    engine.kill()
    engine.start()
    await submit(kube, "after", sequence(shell("a", "true")))
    await wait_for_workflow(kube, "after", ended)
    runs = await kube.list("workflows", "tiphys", labels="workflows.argoproj.io/cron-workflow=nightly")
    assert len(runs) == 1 and runs[0]["status"]["phase"] == "Succeeded"
    await kube.delete("cronworkflows", "nightly", "tiphys")


async def test_schedule_is_skipped_if_its_selector_matches_no_cluster(kube: Kube) -> None:
    cron: Json = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "CronWorkflow",
        "metadata": {"name": "idle", "namespace": "tiphys", "annotations": {"tiphys.dev/cluster-selector": "a=b"}},
        "spec": {
            "schedules": ["* * * * *"],
            "startingDeadlineSeconds": 600,
            "workflowSpec": sequence(shell("a", "true")),
        },
        "status": {"lastScheduledTime": "2026-01-01T00:00:00Z"},
    }
    await kube.create("cronworkflows", cron)
    [cron] = await wait_for_list(kube, "cronworkflows", lambda crons: "active" in crons[0]["status"])
    assert cron["status"]["lastScheduledTime"] == "2026-01-01T00:00:00Z" and not cron["status"]["conditions"]
    await kube.delete("cronworkflows", "idle", "tiphys")


async def test_workflow_is_deleted_after_its_ttl(kube: Kube) -> None:
    await submit(kube, "short", sequence(shell("a", "true"), ttlStrategy={"secondsAfterSuccess": 1}))
    await wait_for_list(kube, "workflows", lambda runs: "short" not in [run["metadata"]["name"] for run in runs])


ARTIFACTS = """
entrypoint: main
volumes: [{name: scratch, emptyDir: {}}]
templates:
- name: main
  steps:
  - - {name: make, template: make}
  - - {name: use, template: use, arguments: {artifacts: [{name: in, from: "{{steps.make.outputs.artifacts.report}}"}]}}
- name: make
  outputs:
    artifacts:
    - {name: report, path: /tmp/outputs/report.html, archive: {none: {}}, globalName: report}
    - {name: extra, path: /tmp/outputs/extra, archive: {none: {}}, optional: true}
    - {name: pages, path: /tmp/outputs/pages, archive: {none: {}}}
  container:
    image: localhost/host:1
    command: [sh, -c, "mkdir -p tmp/outputs/pages; cd tmp/outputs; echo hi | tee report.html pages/1.html"]
    volumeMounts: [{name: scratch, mountPath: /tmp}]
- name: use
  inputs: {artifacts: [{name: in, path: /tmp/inputs/report.html}]}
  container:
    image: localhost/host:1
    command: [sh, -c, "test $(cat tmp/inputs/report.html) = hi"]
    volumeMounts: [{name: scratch, mountPath: /tmp}]
"""


async def test_artifacts_wait_for_s3_and_are_passed_between_steps(kube: Kube, engine: EngineProcess) -> None:
    settings = engine.settings
    values = {
        "accessKey": "k",
        "secretKey": "s",
        "endpoint": settings.s3_url,
        "region": "us-east-1",
        "bucket": "tiphys",
    }
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "tiphys-s3", "namespace": "tiphys"},
        "stringData": values,
    }
    await submit(kube, "files", ARTIFACTS)

    def waits_for(what: str) -> Any:
        def ready(status: Json) -> bool:
            messages = [n.get("message", "") for n in (status.get("nodes") or {}).values()]
            return any(message.startswith("waiting up to") and what in message for message in messages)

        return ready

    await wait_for_workflow(kube, "files", waits_for("for the S3 Secret tiphys/tiphys-s3 to be created"))
    await kube.create("secrets", secret)
    await wait_for_workflow(kube, "files", waits_for("for S3 to transfer artifact runs/files/"))
    await submit(kube, "meanwhile", sequence(shell("a", "true")))
    assert (await wait_for_workflow(kube, "meanwhile", ended))["status"]["phase"] == "Succeeded", (
        "other workflows must not be blocked"
    )
    assert (await kube.get("workflows", "files", "tiphys"))["status"]["phase"] == "Running"
    server = ThreadedMotoServer(settings.s3_host, settings.s3_port, verbose=False)
    await asyncio.to_thread(server.start)
    try:
        client = ArtifactStore.from_secret({"stringData": values}).client()
        await asyncio.to_thread(client.create_bucket, Bucket="tiphys")
        workflow = await wait_for_workflow(kube, "files", ended)
        assert workflow["status"]["phase"] == "Succeeded", workflow["status"]
        assert not any("waiting" in n.get("message", "") for n in workflow["status"]["nodes"].values())
        [stored] = workflow["status"]["outputs"]["artifacts"]
        pod = pod_name("files", node(workflow, "make")["name"], "make")
        assert stored["name"] == "report" and stored["s3"] == {"key": f"runs/files/{pod}/report"}
        found = await asyncio.to_thread(client.get_object, Bucket="tiphys", Key=stored["s3"]["key"])
        assert (found["Body"].read(), found["ContentType"]) == (b"hi\n", "text/html")
        await asyncio.to_thread(client.head_object, Bucket="tiphys", Key=f"runs/files/{pod}/pages/1.html")
    finally:
        await asyncio.to_thread(server.stop)


async def test_missing_output_or_path_outside_the_pod_is_an_error(kube: Kube) -> None:
    outputs = {"parameters": [{"name": "o", "valueFrom": {"path": "/tmp/none"}}]}
    await submit(kube, "missing", sequence(shell("a", "true", outputs=outputs)))
    workflow = await wait_for_workflow(kube, "missing", ended)
    assert node(workflow, "a")["phase"] == "Error"
    assert "output parameter 'o' could not be read from /tmp/none" in node(workflow, "a")["message"]
    outside = {"parameters": [{"name": "o", "valueFrom": {"path": "/../../../../../../../etc/passwd"}}]}
    await submit(kube, "outside", sequence(shell("a", "true", outputs=outside)))
    workflow = await wait_for_workflow(kube, "outside", ended)
    assert "outside the pod's file system" in node(workflow, "a")["message"]


async def test_newly_created_template_is_found(kube: Kube) -> None:
    for n in range(10):
        library = sequence(shell("inner", "true"))
        template = {"apiVersion": "argoproj.io/v1alpha1", "kind": "WorkflowTemplate", "spec": library}
        for name in (f"library{n}", f"fresh{n}"):
            if name.startswith("fresh"):
                steps = [[{"name": "a", "templateRef": {"name": f"library{n}", "template": "main"}}]]
                template["spec"] = {"entrypoint": "main", "templates": [{"name": "main", "steps": steps}]}
            await kube.create("workflowtemplates", {**template, "metadata": {"name": name, "namespace": "tiphys"}})
        await submit(kube, f"fresh{n}", {"workflowTemplateRef": {"name": f"fresh{n}"}})
    for n in range(10):
        assert (await wait_for_workflow(kube, f"fresh{n}", ended))["status"]["phase"] == "Succeeded"
    await submit(kube, "none", {"workflowTemplateRef": {"name": "none"}})
    workflow = await wait_for_workflow(kube, "none", ended)
    assert (
        workflow["status"]["message"] == "WorkflowTemplate 'none' not found. Apply it before submitting the workflow."
    )


async def test_recreated_workflow_waits_for_the_pods_of_its_predecessor(kube: Kube, tmp_path: Path) -> None:
    inside = tmp_path / "inside"
    critical = shell("a", f"trap 'sleep 0.5; rmdir {inside}; exit 0' TERM; mkdir {inside} || exit 9; sleep 60 & wait")
    lock = {"mutexes": [{"name": "again"}]}
    await submit(kube, "again", sequence(critical, synchronization=lock))
    await eventually_async(inside.exists)
    await kube.delete("workflows", "again", "tiphys")
    await submit(kube, "again", sequence(shell("a", f"mkdir {inside} || exit 9"), synchronization=lock))
    workflow = await wait_for_workflow(kube, "again", ended)
    assert workflow["status"]["phase"] == "Succeeded", workflow["status"]


async def test_invalid_label_ends_the_workflow_with_an_error(kube: Kube) -> None:
    spec = sequence(shell("a", "true"), workflowMetadata={"labels": {"who": "not a label!"}})
    await submit(kube, "labelled", spec)
    workflow = await wait_for_workflow(kube, "labelled", ended)
    assert workflow["status"]["phase"] == "Error" and "not a label!" in workflow["status"]["message"]


async def test_step_that_exceeds_its_timeout_fails(kube: Kube) -> None:
    await submit(kube, "slow", sequence(shell("a", "sleep 60", timeout="1s")))
    workflow = await wait_for_workflow(kube, "slow", ended)
    assert workflow["status"]["phase"] == "Failed"
    assert "deadline" in node(workflow, "a")["message"]


async def test_patching_a_suspended_node_resumes_the_workflow(kube: Kube) -> None:
    ask = {
        "name": "ask",
        "inputs": {"parameters": [{"name": "approve", "default": "NO", "enum": ["YES", "NO"]}]},
        "outputs": {"parameters": [{"name": "approve", "valueFrom": {"supplied": {}}}]},
        "suspend": {},
    }
    spec = sequence(ask, shell("go", "true"))
    spec["templates"][0]["steps"][1][0]["when"] = "{{steps.ask.outputs.parameters.approve}} == YES"
    await submit(kube, "form", spec)
    workflow = await wait_for_workflow(kube, "form", phase_of("ask", "Running"))
    approval = {"phase": "Succeeded", "outputs": {"parameters": [{"name": "approve", "value": "YES"}]}}
    patch = {"status": {"nodes": {node(workflow, "ask")["id"]: approval}}}
    await kube.patch("workflows", "form", patch, "tiphys")
    workflow = await wait_for_workflow(kube, "form", ended)
    assert (workflow["status"]["phase"], node(workflow, "go")["phase"]) == ("Succeeded", "Succeeded")
