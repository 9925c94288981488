"""Saves the state and the logs of a namespace after a failed test. Secrets are left out."""

from contextlib import suppress

from steps.clients.kube.pods import name_of
from steps.core.errors import StepError
from tests.help.e2e.prerequisites import connect
from tiphys.doctor.check_controllers import find_controllers
from tiphys.install import upstream

LINES = 3000


def save_evidence(platform, folder):
    folder.mkdir(parents=True, exist_ok=True)
    commands = {
        "objects.yaml": ["get", "workflows,cronworkflows,innodbclusters,pods,persistentvolumeclaims", "--output=yaml"],
        "events.txt": ["get", "events", "--sort-by=.lastTimestamp"],
    }
    for part in upstream.ALL:
        for workload, _ in find_controllers(connect(platform.options), part).workloads[:1]:
            target = (f"{workload['kind']}/{name_of(workload)}", f"--namespace={workload['metadata']['namespace']}")
            commands[f"{name_of(workload)}.log"] = ["logs", *target, f"--tail={LINES}"]
    for name, command in commands.items():
        with suppress(AssertionError):  # A controller that has no pod has no log.
            (folder / name).write_text(platform.kubectl(*command))
    for pod in platform.kube.all("pods"):
        for container in (*pod["spec"].get("initContainers", []), *pod["spec"]["containers"]):
            with suppress(StepError):  # The container has not started, or its pod is gone.
                text = platform.kube.log(name_of(pod), container["name"], lines=LINES)
                (folder / f"{name_of(pod)}.{container['name']}.log").write_text(text)
