"""Tests of kubectl against the local API server."""

import os
import subprocess
import sys

import pytest

from tests.help.local.apiserver import ApiServer, needs_kubectl
from tiphys.local.process.launch import Launch, save_launch

pytestmark = [pytest.mark.variation, needs_kubectl]

OBJECTS = """
apiVersion: v1
kind: Node
metadata: {name: node-1}
status: {conditions: [{type: Ready, status: "True"}], addresses: [{type: InternalIP, address: 127.9.1.1}]}
---
apiVersion: v1
kind: Secret
metadata: {name: root}
stringData: {rootUser: root}
---
apiVersion: mysql.oracle.com/v2
kind: InnoDBCluster
metadata: {name: demo}
spec: {secretName: root, instances: 3, router: {instances: 2}, tlsUseSelfSigned: true}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: "i:1", env: [{name: A, value: "1"}]}, {name: side, image: "s:1"}]}
---
apiVersion: v1
kind: Pod
metadata: {name: p, labels: {app: p}}
spec: {nodeName: node-1, containers: [{name: main, image: "localhost/host:1"}]}
---
apiVersion: argoproj.io/v1alpha1
kind: Workflow
metadata: {name: w}
spec: {entrypoint: x}
---
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata: {name: c}
spec: {schedules: ["0 3 * * *"], workflowSpec: {}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""


@pytest.fixture(scope="module", autouse=True)
def sample_objects(api: ApiServer) -> None:
    api.kubectl("apply", "-f", "-", given=OBJECTS)


def rows(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines() if line.strip()]


def test_get_prints_the_standard_columns(api: ApiServer) -> None:
    status = '{"status": {"cluster": {"status": "ONLINE", "onlineInstances": 3, "type": "9.7.4"}}}'
    api.kubectl("patch", "ic", "demo", "--subresource=status", "--type=merge", "-p", status)
    status = '{"status": {"phase": "Failed", "message": "no quorum", "startedAt": "2026-01-01T00:00:00Z"}}'
    api.kubectl("patch", "wf", "w", "--type=merge", "-p", status)
    shown = rows(api.kubectl("get", "innodbcluster"))
    assert shown[0] == ["NAME", "STATUS", "ONLINE", "INSTANCES", "ROUTERS", "TYPE", "AGE"]
    assert shown[1][:6] == ["demo", "ONLINE", "3", "3", "2", "9.7.4"]
    shown = rows(api.kubectl("get", "workflows"))
    assert shown[0] == ["NAME", "STATUS", "AGE", "MESSAGE"]
    assert shown[1][:2] == ["w", "Failed"] and shown[1][3:] == ["no", "quorum"]
    shown = rows(api.kubectl("get", "pods", "-o", "wide"))
    assert shown[0][:7] == ["NAME", "READY", "STATUS", "RESTARTS", "AGE", "IP", "NODE"]
    assert shown[1][:4] == ["p", "0/1", "Pending", "0"] and shown[1][6] == "node-1"
    assert rows(api.kubectl("get", "nodes"))[1][:2] == ["node-1", "Ready"]
    assert rows(api.kubectl("get", "deploy"))[1][:2] == ["web", "0/1"]
    assert rows(api.kubectl("get", "secret,pvc,cronworkflow", "--no-headers"))[1][1] == "Pending"
    assert "tiphys" in api.kubectl("get", "pods", "-A")


def test_output_formats_and_describe_work(api: ApiServer) -> None:
    assert api.kubectl("get", "ic", "demo", "-o", "jsonpath={.spec.baseServerId}") == "1000"
    assert "kind: InnoDBCluster" in api.kubectl("get", "ic", "demo", "-o", "yaml")
    assert "Secret Name:" in api.kubectl("describe", "ic", "demo")
    for what in ("pod/p", "deploy/web", "node/node-1", "secret/root"):
        assert "Name:" in api.kubectl("describe", *what.split("/"))
    assert "innodbclusters" in api.kubectl("api-resources")
    assert api.kubectl("auth", "can-i", "delete", "pods").strip() == "yes"


@pytest.mark.parametrize("options", [[], ["--server-side", "--force-conflicts"]])
def test_apply_updates_adds_and_removes_fields(api: ApiServer, options: list[str]) -> None:
    second = OBJECTS.replace(', {name: side, image: "s:1"}', "").replace('value: "1"', 'value: "2"')
    path = "jsonpath={range .spec.template.spec.containers[*]}{.name}{.env[*].value} {end}"
    api.kubectl("delete", "deploy", "web")
    api.kubectl("apply", *options, "-f", "-", given=OBJECTS)
    assert api.kubectl("get", "deploy", "web", "-o", path) == "main1 side "
    api.kubectl("scale", "deploy", "web", "--replicas=4")
    api.kubectl("apply", *options, "-f", "-", given=second)
    assert api.kubectl("get", "deploy", "web", "-o", path) == "main2 "
    assert api.kubectl("get", "deploy", "web", "-o", "jsonpath={.spec.replicas}") == "4"
    refused = OBJECTS.replace("instances: 3", "instnces: 3")
    assert 'unknown field "spec.instnces"' in api.kubectl("apply", *options, "-f", "-", given=refused, ok=False)
    refused = OBJECTS.replace("instances: 3", "instances: 30")
    assert "less than or equal to 9" in api.kubectl("apply", *options, "-f", "-", given=refused, ok=False)


def test_imperative_commands_create_edit_and_delete_objects(api: ApiServer) -> None:
    api.kubectl("create", "configmap", "made", "--from-literal=a=b")
    api.kubectl("create", "secret", "generic", "made", "--from-literal=password=x")
    api.kubectl("create", "deployment", "made", "--image=i:1", "--replicas=2", "--port=80")
    api.kubectl("create", "namespace", "made")
    assert api.kubectl("get", "cm", "made", "-o", "jsonpath={.data.a}") == "b"
    assert api.kubectl("get", "secret", "made", "-o", "jsonpath={.data.password}") == "eA=="
    assert api.kubectl("get", "deploy", "made", "-o", "jsonpath={.spec.replicas}") == "2"
    assert "Send JSON or YAML" in api.kubectl("create", "job", "made", "--image=i:1", ok=False)
    api.kubectl("label", "cm", "made", "x=y")
    api.kubectl("annotate", "cm", "made", "note=hello")
    assert "made" in api.kubectl("get", "cm", "-l", "x in (y)", "-o", "name")
    api.kubectl("patch", "cm", "made", "--type=json", "-p", '[{"op":"add","path":"/data/c","value":"d"}]')
    api.kubectl("patch", "cm", "made", "-p", '{"data":{"a":null}}')
    assert api.kubectl("get", "cm", "made", "-o", "jsonpath={.data}") == '{"c":"d"}'
    api.kubectl("delete", "cm,secret,deploy", "made")
    api.kubectl("delete", "namespace", "made", "--timeout=20s")
    assert "NotFound" in api.kubectl("get", "namespace", "made", ok=False)


def test_a_node_is_cordoned_and_drained(api: ApiServer) -> None:
    api.kubectl("apply", "-f", "-", given=OBJECTS)
    api.kubectl("cordon", "node-1")
    assert rows(api.kubectl("get", "nodes"))[1][1] == "Ready,SchedulingDisabled"
    # A Pending pod can be evicted. It then stays Terminating, because no kubelet runs.
    output = api.kubectl("drain", "node-1", "--force", "--ignore-daemonsets", "--timeout=2s", ok=False)
    assert "evicting pod tiphys/p" in output
    assert rows(api.kubectl("get", "pod", "p"))[1][2] == "Terminating"
    api.kubectl("delete", "pod", "p", "--grace-period=0", "--force")
    api.kubectl("uncordon", "node-1")
    assert rows(api.kubectl("get", "nodes"))[1][1] == "Ready"


def test_logs_and_exec_reach_the_container(api: ApiServer) -> None:
    api.kubectl("apply", "-f", "-", given=OBJECTS)
    status = (
        '{"status": {"phase": "Running", "containerStatuses": [{"name": "main", "ready": true, "restartCount": 0, '
        '"image": "x", "imageID": "x", "state": {"running": {}}}]}}'
    )
    api.kubectl("patch", "pod", "p", "--subresource=status", "--type=merge", "-p", status)
    folder = api.home / "pods" / api.kubectl("get", "pod", "p", "-o", "jsonpath={.metadata.uid}")
    (folder / "root").mkdir(parents=True)
    (folder / "main.log").write_text("one\ntwo\n")
    save_launch(api.home, folder.name, "main", Launch([], {"PATH": os.environ["PATH"]}, folder / "root"))
    assert api.kubectl("logs", "p", "--tail=1") == "two\n"
    assert "previous terminated container" in api.kubectl("logs", "p", "--previous", ok=False)
    count = [sys.executable, "-c", "import sys; print(len(sys.stdin.read()))"]
    assert api.kubectl("exec", "-i", "p", "--", *count, given="x" * 100_000) == "100000\n"
    done = subprocess.run(
        ["kubectl", "--kubeconfig", str(api.settings.kubeconfig), "exec", "p", "--", "sh", "-c", "exit 7"],
        capture_output=True,
        timeout=60,
    )
    assert done.returncode == 7
    api.kubectl("delete", "pod", "p", "--grace-period=0", "--force")


def test_a_watch_prints_each_change(api: ApiServer) -> None:
    watching = subprocess.Popen(
        ["kubectl", "--kubeconfig", str(api.settings.kubeconfig), "get", "ic", "-w", "--no-headers"],
        stdout=subprocess.PIPE,
        text=True,
    )
    assert watching.stdout
    try:
        assert watching.stdout.readline().split()[-4] == "3"
        api.kubectl("patch", "ic", "demo", "--type=merge", "-p", '{"spec": {"instances": 5}}')
        assert watching.stdout.readline().split()[-4] == "5"
    finally:
        watching.terminate()
        watching.wait(60)
        watching.stdout.close()
