"""The lifecycle of one pod: directories, IP address, init containers, regular containers and termination."""

import asyncio
import logging
import shutil
import time
from contextlib import suppress

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError, NotFound, Unreachable
from tiphys.local.kubelet import images
from tiphys.local.kubelet.addresses import Addresses, node_number
from tiphys.local.kubelet.container import Container, Deadline, PodView
from tiphys.local.kubelet.environment import Reference, names_services, references, resolve, service_variables
from tiphys.local.kubelet.inputs import fetch_inputs
from tiphys.local.kubelet.lifecycle import phase
from tiphys.local.kubelet.processes import CONTAINER_VARIABLE
from tiphys.local.kubelet.publish import StatusWriter
from tiphys.local.kubelet.records import PodRecord
from tiphys.local.kubelet.status import pod_status
from tiphys.local.kubelet.supported import check_container
from tiphys.local.kubelet.volumes import mounted, prepare, volume_references
from tiphys.local.process.launch import Launch
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

SLOW_START_SECONDS = 0.2
CACHED_SECONDS = 1.0
"""Timeout for refreshing a cached ConfigMap or Secret. If the request times out, the cached copy is used."""

FINISHED = ("Succeeded", "Failed")


class PodWorker:
    """Runs one pod from the time it is bound to a node until its Pod object is removed."""

    def __init__(self, kube: Kube, settings: Settings, addresses: Addresses, pod: Object):
        meta = pod["metadata"]
        self.uid: str = meta["uid"]
        self.key = (meta["namespace"], meta["name"])
        self._kube, self._settings, self._addresses = kube, settings, addresses
        self._folder = settings.pod_folder(self.uid)
        self._node: str = pod["spec"]["nodeName"]
        self._host = settings.pod_address(node_number(self._node), 254)
        self._deadline: Deadline | None = None
        self._stop = asyncio.Event()
        self._changed = asyncio.Event()
        self._removed = asyncio.Event()
        self._failure: tuple[str, str] | None = None
        self._stopped = False
        self._final_phase: str | None = None
        self._events: set[asyncio.Task[None]] = set()
        self._inputs = asyncio.Lock()
        self._fetched: dict[Reference, Object] = {}
        self._already_finished = (pod.get("status") or {}).get("phase") in FINISHED
        (self._folder / "root").mkdir(parents=True, exist_ok=True, mode=0o700)
        self.file = PodRecord.load(self._folder, pod)
        if not self._already_finished:
            self._assign_address(pod)
        self._writer = StatusWriter(kube, pod, self._build_status)
        spec = pod["spec"]
        policy = spec.get("restartPolicy", "Always")
        view = PodView(settings.home, self._pod, self._prepare, self._writer.mark, self._event)
        # Init containers are restarted only after a failure, even if the pod's restart policy is Always.
        init_policy = "Never" if policy == "Never" else "OnFailure"
        self._init = [Container(view, item, init_policy, init=True) for item in spec.get("initContainers") or []]
        self._main = [Container(view, item, policy) for item in spec["containers"]]

    def update(self, pod: Object) -> None:
        self._writer.observe(pod)
        self._changed.set()
        if pod["metadata"].get("deletionTimestamp"):
            grace = pod["metadata"].get("deletionGracePeriodSeconds")
            self._request_stop(self._grace() if grace is None else float(grace))

    def removed(self) -> None:
        """Stop the pod immediately, because its Pod object no longer exists.

        The object was either force-deleted or deleted by this worker.
        """
        self._writer.gone = True
        self._writer.mark()
        self._removed.set()
        self._request_stop(0.0)

    async def run(self, predecessor_ended: asyncio.Event | None = None) -> None:
        """Run the pod to completion and remove its directory.

        Containers start only after `predecessor_ended` is set, which signals that an earlier pod with the same name has
        stopped.

        If the task is cancelled because the kubelet is exiting, the processes keep running for the next kubelet to
        adopt.
        """
        writer = asyncio.create_task(self._writer.run())
        try:
            self.update(self._writer.pod)
            if not self._already_finished:
                await self._run_until_finished(predecessor_ended)
            self._addresses.release(self.uid)
            await self._writer.flushed()
            await self._stop.wait()
            await self._delete_object()
            await self._removed.wait()
            await asyncio.to_thread(shutil.rmtree, self._folder, ignore_errors=True)
        finally:
            writer.cancel()
            for container in (*self._init, *self._main):
                container.detach()
            with suppress(asyncio.CancelledError):
                await writer

    async def _run_until_finished(self, predecessor_ended: asyncio.Event | None) -> None:
        """Run the containers until the pod finishes or is stopped. Return only after all processes have exited."""
        for container in (*self._init, *self._main):
            container.adopt()
        run_task = asyncio.create_task(self._run_containers(predecessor_ended))
        stop_task = asyncio.create_task(self._stop.wait())
        try:
            await self._wait_for_stop(run_task, stop_task)
            if not run_task.done():
                if not self._stop.is_set():
                    limit = self._writer.pod["spec"].get("activeDeadlineSeconds")
                    self._failure = ("DeadlineExceeded", f"Pod was active longer than its deadline of {limit} s")
                    self._event("DeadlineExceeded", self._failure[1], "Warning")
                    self._deadline = Deadline(self._grace())
                await self._stop_containers(run_task)
            await run_task
        finally:
            for task in (run_task, stop_task):
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task
        self._final_phase = self._phase()
        if self._failure:
            self._final_phase = "Failed"

    async def _wait_for_stop(self, run_task: asyncio.Task[None], stop_task: asyncio.Task[bool]) -> None:
        """Wait until the containers finish, the pod is asked to stop, or activeDeadlineSeconds expires.

        The workflow engine lowers activeDeadlineSeconds to stop a step while keeping its pod for inspection.
        """
        while not (run_task.done() or stop_task.done()):
            limit = self._writer.pod["spec"].get("activeDeadlineSeconds")
            remaining = None if limit is None else self.file.start_time + float(limit) - time.time()
            if remaining is not None and remaining <= 0:
                return
            self._changed.clear()
            changed = asyncio.create_task(self._changed.wait())
            await asyncio.wait({run_task, stop_task, changed}, timeout=remaining, return_when=asyncio.FIRST_COMPLETED)
            changed.cancel()

    async def _run_containers(self, predecessor_ended: asyncio.Event | None) -> None:
        if predecessor_ended is not None:
            await predecessor_ended.wait()
        # Most containers start almost immediately, so publish an intermediate status only if the start is slow.
        asyncio.get_running_loop().call_later(SLOW_START_SECONDS, self._writer.mark)
        for container in self._init:
            code = await container.run()
            if code != 0:
                return
        async with asyncio.TaskGroup() as group:
            for container in self._main:
                group.create_task(container.run())

    async def _stop_containers(self, run_task: asyncio.Task[None]) -> None:
        deadline = self._deadline or Deadline(self._grace())
        self._stopped = True
        containers = [*self._init, *self._main]
        await asyncio.gather(*(container.stop(deadline) for container in containers))
        # If no container is running, `run_task` may be stuck waiting to start a container.
        # Give `run_task` one second to finish, and then cancel it.
        if not any("running" in container.state for container in containers):
            finished, _ = await asyncio.wait({run_task}, timeout=1.0)
            if not finished:
                run_task.cancel()
                with suppress(asyncio.CancelledError):
                    await run_task

    async def _prepare(self, spec: Object, container_id: str) -> Launch:
        """Set up a container's volumes and environment, and return its launch settings."""
        pod = self._pod()
        check_container(spec)
        required = references(spec) | volume_references([volume for _, volume in mounted(pod, spec)])
        objects = await self._fetch(required)
        mounts = prepare(pod, spec, self._settings, objects)
        async with self._inputs:
            await fetch_inputs(pod, self._settings, self._folder)
        services = service_variables(await self._kube.list("services", self.key[0])) if names_services(spec) else {}
        env = resolve(spec, pod, objects, services)
        home, root = self._settings.home, self._folder / "root"
        program = images.launch(spec, pod, mounts, home, env)
        base = images.base_environment(pod, container_id, home, root, CONTAINER_VARIABLE)
        marker = {CONTAINER_VARIABLE: container_id}
        return Launch(list(program.argv), {**base, **program.env, **env, **marker}, program.cwd or root, program.note)

    async def _fetch(self, required: set[Reference]) -> dict[Reference, Object]:
        async def fetch_one(reference: Reference) -> Object | None:
            cached = self._fetched.get(reference)
            try:
                async with asyncio.timeout(CACHED_SECONDS if cached else None):
                    obj = await self._kube.get(reference[0], reference[1], self.key[0])
            except NotFound:
                self._fetched.pop(reference, None)
                return None
            except Unreachable, TimeoutError:
                if cached is None:
                    raise
                # Use the cached ConfigMap or Secret, so that containers can restart during an API server outage.
                return cached
            self._fetched[reference] = obj
            return obj

        ordered = sorted(required)
        objects = await asyncio.gather(*(fetch_one(reference) for reference in ordered))
        return {reference: obj for reference, obj in zip(ordered, objects, strict=True) if obj is not None}

    async def _delete_object(self) -> None:
        """Delete the Pod object after all containers have exited. Finalizers may delay its removal."""
        delay = 0.1
        while not self._removed.is_set():
            try:
                await self._kube.delete("pods", self.key[1], self.key[0], grace=0, uid=self.uid)
                return
            except NotFound:
                self._removed.set()
            except ApiError as error:
                # A 409 means a UID mismatch: this pod is already gone, and a new pod has the same name.
                if error.status == 409:
                    self._removed.set()
                    return
                log.info("pod-removal-delayed", extra={"pod": "/".join(self.key), "error": str(error)})
                await asyncio.sleep(delay)
                delay = min(delay * 2, 5.0)

    def _request_stop(self, grace: float) -> None:
        # Give the processes at least one second to exit, as Kubernetes does even for a forced deletion.
        # The start time of the grace period is saved in a file, so that a kubelet restart does not extend it.
        remaining = max(1.0, self.file.stop_began() + grace - time.time())
        if self._deadline is None:
            self._deadline = Deadline(remaining)
        else:
            self._deadline.earlier(remaining)
        if not self._stop.is_set():
            self._stop.set()

    def _grace(self) -> float:
        return float(self._writer.pod["spec"].get("terminationGracePeriodSeconds", 30))

    def _assign_address(self, pod: Object) -> None:
        address = self.file.address or (pod.get("status") or {}).get("podIP")
        if not (address and self._addresses.claim(address, self.uid)):
            address = self._addresses.allocate(self._node, self.uid)
        self.file.keep_address(address)

    def _pod(self) -> Object:
        """Return the Pod object with its pod and host IPs filled in, even if they have not been published yet."""
        pod = self._writer.pod
        status = (pod.get("status") or {}) | {"podIP": self.file.address, "hostIP": self._host}
        return {**pod, "status": status}

    def _phase(self) -> str:
        init = [container.status() for container in self._init]
        main = [container.status() for container in self._main]
        return phase(self._writer.pod["spec"], init, main, self._stopped)

    def _build_status(self, pod: Object) -> Object:
        if self._already_finished:
            return dict(pod.get("status") or {})
        init = [container.status() for container in self._init]
        main = [container.status() for container in self._main]
        current_phase = self._final_phase or phase(pod["spec"], init, main)
        addresses = (self.file.address, self._host)
        return pod_status(pod, current_phase, init, main, addresses, self.file.start_time, time.time(), self._failure)

    def _event(self, reason: str, message: str, kind: str) -> None:
        involved_object = {"apiVersion": "v1", "kind": "Pod", **self._writer.pod}
        task = asyncio.create_task(self._kube.event(involved_object, reason, message, kind, "kubelet"))
        self._events.add(task)
        task.add_done_callback(self._events.discard)
