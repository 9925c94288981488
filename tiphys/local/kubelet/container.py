"""The lifecycle of one container: starting, probing, restarting with back-off and stopping."""

import asyncio
import logging
import shutil
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from steps.clients.kube.api import Object
from tiphys.local.api.errors import ApiError
from tiphys.local.kubelet import probes
from tiphys.local.kubelet.commands import run_command
from tiphys.local.kubelet.lifecycle import should_restart
from tiphys.local.kubelet.memory import enforce_limit
from tiphys.local.kubelet.records import ContainerRecord
from tiphys.local.kubelet.runtime import ContainerProcess, Exit, new_container_id
from tiphys.local.kubelet.status import timestamp
from tiphys.local.process.launch import Launch, LaunchError, exec_launch, save_launch

log = logging.getLogger(__name__)

FIRST_RETRY, LONGEST_RETRY = 0.5, 10.0


class Deadline:
    """The deadline for a pod's processes to exit. It can be shortened while the kubelet is waiting."""

    def __init__(self, seconds: float) -> None:
        self.at = time.monotonic() + seconds

    def left(self) -> float:
        """Return the remaining seconds, or 0 if the deadline has passed."""
        return max(0.0, self.at - time.monotonic())

    def earlier(self, seconds: float) -> None:
        """Move the deadline to `seconds` from now, unless it is already sooner."""
        self.at = min(self.at, time.monotonic() + seconds)


@dataclass
class PodView:
    """The interface through which a container accesses its pod and the kubelet.

    Attributes:
        pod: Returns the latest known Pod object, with ``status.podIP`` set.
        prepare: Sets up the volumes and environment for a container spec and ID, and returns the launch settings.
        changed: Called when the container's status changes.
        event: Records an Event for the pod, given a reason, a message and a type.
    """

    home: Path
    pod: Callable[[], Object]
    prepare: Callable[[Object, str], Awaitable[Launch]]
    changed: Callable[[], None]
    event: Callable[[str, str, str], None]


class Container:
    """Runs one container of a pod.

    Attributes:
        state: The container state in Kubernetes API format.
        record: The persistent record of the container's runs.
    """

    def __init__(self, view: PodView, spec: Object, policy: str, init: bool = False):
        pod = view.pod()
        self.name: str = spec["name"]
        self.record = ContainerRecord.load(view.home / "pods" / pod["metadata"]["uid"] / self.name)
        self.ready = False
        self.started = False
        self._view, self._spec, self._policy, self._init = view, spec, policy, init
        self._base = view.home / "pods" / pod["metadata"]["uid"] / self.name
        self._process: ContainerProcess | None = None
        self._probes: asyncio.Task[None] | None = None
        self._stopping = asyncio.Event()
        # `_killer` is the task that stops the container after a failed probe.
        # The probe task cannot stop the container itself, because stopping the container cancels the probe task.
        self._killer: asyncio.Task[None] | None = None
        self.state: Object = {
            "waiting": {"reason": "PodInitializing" if pod["spec"].get("initContainers") else "ContainerCreating"}
        }
        if self.record.terminated:
            self.state = {"terminated": self.record.terminated}
            self.ready = init and self.record.terminated["exitCode"] == 0

    def status(self) -> Object:
        status: Object = {
            "name": self.name,
            "image": self._spec.get("image", ""),
            "imageID": self._spec.get("image", "") if self.record.container_id else "",
            "ready": self.ready,
            "started": self.started,
            "restartCount": self.record.restarts,
            "state": self.state,
            "lastState": {"terminated": self.record.last} if self.record.last else {},
        }
        if self.record.container_id:
            status["containerID"] = self.record.container_id
        return status

    def adopt(self) -> None:
        """Adopt the process that a previous kubelet started, if it is still running."""
        if self.record.container_id and self.record.terminated is None:
            self._process = ContainerProcess.adopt(self._base, self.record.container_id, self.record.started_at)
            if self._process:
                self._mark_running(adopted=True)

    async def run(self) -> int | None:
        """Run the container until it exits and will not be restarted. Return its exit code, or None if it never ran."""
        if self.record.container_id and not self.record.terminated and not self._process:
            await self._discard_unstarted_run()
        if not self.record.container_id and not await self._start():
            return None
        while True:
            if self.record.terminated is None:
                await self._wait_for_exit()
            code = int((self.record.terminated or {})["exitCode"])
            if self._stopping.is_set() or not should_restart(self._policy, code):
                return code
            if not await self._back_off() or not await self._start():
                return code

    async def stop(self, deadline: Deadline) -> None:
        """Stop the container permanently. Run the preStop hook, send SIGTERM, and send SIGKILL at the deadline."""
        if self._process and not self._stopping.is_set():
            self._view.event("Killing", f"Stopping container {self.name}", "Normal")
        self._stopping.set()
        await self._stop_process(deadline)

    def detach(self) -> None:
        """Stop tracking the container and leave its process running."""
        for task in filter(None, (self._probes, self._killer)):
            task.cancel()
        if self._process:
            self._process.detach()

    async def _start(self) -> bool:
        """Start the container, retrying on failure. Return False if the pod is stopped first."""
        delay = FIRST_RETRY
        while not self._stopping.is_set():
            container_id = new_container_id()
            try:
                launch = await self._view.prepare(self._spec, container_id)
            except LaunchError as error:
                self._cannot_start(error.reason, str(error))
            except ApiError as error:
                log.info("container-delayed", extra={"container": self.name, "error": str(error)})
            except OSError as error:
                self._cannot_start("CreateContainerError", str(error))
            else:
                if self._stopping.is_set():
                    return False
                self._launch(launch, container_id)
                return True
            if await self._stopped_within(delay):
                return False
            delay = min(delay * 2, LONGEST_RETRY)
        return False

    def _launch(self, launch: Launch, container_id: str) -> None:
        self.record.begin(container_id, time.time())
        save_launch(self._view.home, self._view.pod()["metadata"]["uid"], self.name, launch)
        program = str(launch.argv[0])
        problem = "" if shutil.which(program, path=launch.env.get("PATH")) else f"{program!r} not found in PATH"
        if not problem:
            try:
                self._process = ContainerProcess.start(self._base, container_id, launch)
            except OSError as error:
                problem = str(error)
        if problem:
            # Like a container runtime, record a failed start as exit code 128. The restart policy then applies.
            self._process = None
            message = f"failed to start container {self.name!r}: {problem}"
            self.record.end(Exit(128, time.time()), "StartError", message)
            self.state = {"terminated": self.record.terminated}
            self._view.event("Failed", message, "Warning")
            self._view.changed()
            return
        self._mark_running()
        self._view.event("Started", f"Started container {self.name}", "Normal")
        if launch.note:
            self._view.event("ImageSubstituted", f"Container {self.name}: {launch.note}", "Warning")

    def _cannot_start(self, reason: str, message: str) -> None:
        current_reason = (self.state.get("waiting") or {}).get("reason")
        if reason == "ErrImagePull" and current_reason in ("ErrImagePull", "ImagePullBackOff"):
            reason = "ImagePullBackOff"
        previous = self.state
        self.state = {"waiting": {"reason": reason, "message": message}}
        if self.state != previous:
            self._view.event("Failed", message, "Warning")
            self._view.changed()

    def _mark_running(self, adopted: bool = False) -> None:
        """Mark the container as running and start its probes. An adopted container keeps its previous readiness."""
        self.state = {"running": {"startedAt": timestamp(self.record.started_at)}}
        self.started = not self._spec.get("startupProbe")
        self.ready = self.started and not self._spec.get("readinessProbe") and not self._init
        if adopted:
            field = "initContainerStatuses" if self._init else "containerStatuses"
            for old in (self._view.pod().get("status") or {}).get(field) or []:
                if old["name"] == self.name and old.get("containerID") == self.record.container_id:
                    self.started, self.ready = bool(old.get("started")), bool(old["ready"])
        if any(self._spec.get(kind) for kind in ("startupProbe", "readinessProbe", "livenessProbe")):
            self._probes = asyncio.create_task(self._probe(delay=not adopted))
        self._view.changed()

    async def _discard_unstarted_run(self) -> None:
        """Undo the record of a container start if the previous kubelet exited before it started the container."""
        container_id = self.record.container_id
        if ContainerProcess.began(self._base, container_id):
            return
        # The container's wrapper script may be about to start the program, so kill the script and check again.
        await ContainerProcess(self._base, container_id, 0, self.record.started_at).clean()
        if not ContainerProcess.began(self._base, container_id):
            self.record.undo()

    async def _wait_for_exit(self) -> None:
        process = self._process
        is_out_of_memory = False
        if process is None:
            exit_status = ContainerProcess.past_exit(self._base, self.record.container_id)
            process = ContainerProcess(self._base, self.record.container_id, 0, self.record.started_at)
        else:
            if self._policy == "Always":
                is_out_of_memory = await enforce_limit(process, self._spec)
            exit_status = await process.wait()
        if self._probes:
            self._probes.cancel()
        self._process = None
        await process.clean()
        self.record.end(exit_status, "OOMKilled" if is_out_of_memory else "")
        self.started = False
        self.ready = self._init and exit_status.code == 0
        self.state = {"terminated": self.record.terminated}
        self._view.changed()

    async def _back_off(self) -> bool:
        """Wait for the restart back-off to expire. Return False if the pod is stopped first."""
        delay = self.record.resume_at - time.time()
        if delay <= 0:
            return not self._stopping.is_set()
        message = f"back-off {delay:.0f}s restarting failed container={self.name}"
        self.record.last = self.record.terminated
        self.state = {"waiting": {"reason": "CrashLoopBackOff", "message": message}}
        self._view.event("BackOff", f"Back-off restarting failed container {self.name}", "Warning")
        self._view.changed()
        if await self._stopped_within(delay):
            self.state = {"terminated": self.record.terminated}
            self._view.changed()
            return False
        return True

    async def _stopped_within(self, seconds: float) -> bool:
        try:
            async with asyncio.timeout(seconds):
                await self._stopping.wait()
        except TimeoutError:
            return False
        return True

    async def _stop_process(self, deadline: Deadline) -> None:
        process = self._process
        if process is None:
            return
        exit_task = asyncio.create_task(process.wait())
        await self._pre_stop(exit_task, deadline)
        # Retry SIGTERM until it is delivered, because a container that has just started may have no PID file yet.
        while not exit_task.done() and not process.signal(signal.SIGTERM) and deadline.left():
            await asyncio.wait({exit_task}, timeout=0.01)
        while not exit_task.done() and deadline.left():
            # Wait in short intervals, because another delete request may shorten the grace period.
            await asyncio.wait({exit_task}, timeout=min(deadline.left(), 0.25))
        if not exit_task.done():
            await process.kill()
        await exit_task

    async def _pre_stop(self, exit_task: asyncio.Task[Exit], deadline: Deadline) -> None:
        hook = (self._spec.get("lifecycle") or {}).get("preStop")
        if not hook:
            return
        hook_task = asyncio.create_task(self._run_hook(hook, deadline.left()))
        while not hook_task.done() and not exit_task.done() and deadline.left():
            await asyncio.wait(
                {hook_task, exit_task}, timeout=min(deadline.left(), 0.25), return_when="FIRST_COMPLETED"
            )
        if not hook_task.done():
            hook_task.cancel()
        try:
            failure = await hook_task
        except asyncio.CancelledError:
            failure = "" if exit_task.done() else "timed out at the end of the grace period"
        if failure:
            self._view.event("FailedPreStopHook", f"preStop hook of container {self.name} failed: {failure}", "Warning")
        # Like Kubernetes, give the process two seconds to handle SIGTERM if the preStop hook used up the grace period.
        deadline.at = max(deadline.at, time.monotonic() + 2.0) if not deadline.left() else deadline.at

    async def _run_hook(self, hook: Object, seconds: float) -> str:
        """Run a preStop hook. Return an error message, or an empty string on success."""
        if "sleep" in hook:
            await asyncio.sleep(float(hook["sleep"]["seconds"]))
            return ""
        if "exec" in hook:
            code, output = await run_command(self._command(list(hook["exec"]["command"])), seconds)
            return "" if code == 0 else f"exit code {code}: {output.strip()[:500]}"
        healthy, message = await probes.check({**hook, "timeoutSeconds": max(seconds, 1.0)}, self._target())
        return "" if healthy else message

    def _command(self, argv: list[str]) -> Launch:
        return exec_launch(self._view.home, self._view.pod(), self.name, argv)

    def _target(self) -> probes.ProbedContainer:
        address = (self._view.pod().get("status") or {}).get("podIP", "")
        return probes.ProbedContainer(address, self._spec, self._command)

    async def _probe(self, delay: bool) -> None:
        target = self._target()
        if (startup := self._spec.get("startupProbe")) and not self.started:
            await probes.watch(startup, target, self._on_startup_result, delay)
            if not self.started:
                return
        async with asyncio.TaskGroup() as group:
            if readiness := self._spec.get("readinessProbe"):
                group.create_task(probes.watch(readiness, target, self._on_readiness_result, delay))
            if liveness := self._spec.get("livenessProbe"):
                group.create_task(probes.watch(liveness, target, self._on_liveness_result, delay))

    async def _on_startup_result(self, healthy: bool, message: str) -> bool:
        if not healthy:
            return self._stop_unhealthy("Startup", message)
        self.started = True
        self.ready = not self._spec.get("readinessProbe") and not self._init
        self._view.changed()
        return False

    async def _on_readiness_result(self, healthy: bool, message: str) -> bool:
        if healthy != self.ready:
            self.ready = healthy
            if not healthy:
                self._view.event("Unhealthy", f"Readiness probe failed: {message}", "Warning")
            self._view.changed()
        return True

    async def _on_liveness_result(self, healthy: bool, message: str) -> bool:
        return healthy or self._stop_unhealthy("Liveness", message)

    def _stop_unhealthy(self, kind: str, message: str) -> bool:
        """Stop the container after a failed startup or liveness probe. The restart policy then applies."""
        self._view.event("Unhealthy", f"{kind} probe failed: {message}", "Warning")
        if self._stopping.is_set():
            return False  # Ignore the failed probe, because the container is already being stopped.
        self._view.event("Killing", f"Container {self.name} failed {kind.lower()} probe, will be restarted", "Normal")
        probe = self._spec[f"{kind.lower()}Probe"]
        grace = probe.get("terminationGracePeriodSeconds")
        if grace is None:
            grace = self._view.pod()["spec"].get("terminationGracePeriodSeconds", 30)
        self._killer = asyncio.create_task(self._stop_process(Deadline(float(grace))))
        return False
