"""The kubelet's persistent state of each pod and container, which lets a restarted kubelet resume where it stopped."""

import json
import logging
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from tiphys.local.kubelet.lifecycle import BackOff, exit_reason
from tiphys.local.kubelet.runtime import Exit, last_run
from tiphys.local.kubelet.status import timestamp
from tiphys.local.process.files import write_json

FILE = "pod.json"

log = logging.getLogger(__name__)

_TRANSIENT_FIELDS = ("_path", "next_pause", "resume_at")
"""Fields of `ContainerRecord` that are not saved to disk."""


class PodRecord:
    """The pod state that survives a kubelet restart: IP address, start time and time of the first stop request."""

    def __init__(self, path: Path, values: dict[str, Any]):
        self._path, self._values = path, values

    @classmethod
    def load(cls, folder: Path, pod: dict[str, Any]) -> PodRecord:
        """Read the record from `folder`, or start a new one for `pod`."""
        path = folder / FILE
        try:
            return cls(path, json.loads(path.read_text()))
        except FileNotFoundError, ValueError:
            meta = pod["metadata"]
            values = {"namespace": meta["namespace"], "name": meta["name"], "start_time": time.time()}
            return cls(path, values)

    @property
    def address(self) -> str | None:
        """The pod's IP address, or None if none has been assigned."""
        return self._values.get("address")

    @property
    def start_time(self) -> float:
        """Unix time at which the kubelet accepted the pod."""
        return float(self._values["start_time"])

    def keep_address(self, address: str) -> None:
        self._values["address"] = address
        write_json(self._path, self._values)

    def stop_began(self) -> float:
        """Return the Unix time at which the pod was first asked to stop. The first call saves the current time."""
        if "stop_began" not in self._values:
            self._values["stop_began"] = time.time()
            write_json(self._path, self._values)
        return float(self._values["stop_began"])


@dataclass
class ContainerRecord:
    """The run history of one container.

    As in Kubernetes, the back-off does not survive a kubelet restart, so a waiting container restarts immediately.

    Attributes:
        container_id: ID of the latest run. Empty before the first run.
        started_at: Unix time at which the latest run started.
        terminated: The latest run's terminated state in API format, or None while it is running.
        last: The previous run's terminated state, if any.
        next_pause: Back-off delay in seconds to apply the next time that the container exits. See `BackOff`.
        resume_at: Unix time at which the container may be restarted.
    """

    container_id: str = ""
    started_at: float = 0.0
    terminated: dict[str, Any] | None = None
    last: dict[str, Any] | None = None
    restarts: int = 0
    next_pause: float = 0.0
    resume_at: float = 0.0
    _path: Path = field(default=Path("/dev/null"), repr=False)

    @classmethod
    def load(cls, base: Path) -> ContainerRecord:
        """Read the record from ``<base>.run.json``, or return an empty record if the file does not exist.

        If the file is corrupt, the container ID and start time are recovered from the file that the container's wrapper
        script wrote. This lets the kubelet adopt a container that is still running, instead of starting a second
        instance on the same volumes.
        """
        path = Path(f"{base}.run.json")
        try:
            fields = json.loads(path.read_text())
            return cls(**{key: value for key, value in fields.items() if key not in _TRANSIENT_FIELDS}, _path=path)
        except FileNotFoundError:
            return cls(_path=path)
        except (ValueError, TypeError, AttributeError) as error:
            container_id, started_at = last_run(base)
            details = {"file": str(path), "error": str(error), "containerID": container_id}
            log.error("container-record-unreadable", extra=details)
            return cls(container_id, started_at, _path=path)

    def save(self) -> None:
        """Write the container's record to its file atomically."""
        values = {key: value for key, value in asdict(self).items() if key not in _TRANSIENT_FIELDS}
        write_json(self._path, values)

    def begin(self, container_id: str, now: float) -> None:
        """Record that the container is about to be started or restarted."""
        if self.container_id:
            self.restarts += 1
            self.last = self.terminated
        self.container_id, self.started_at, self.terminated = container_id, now, None
        self.save()

    def undo(self) -> None:
        """Undo `begin`. Call this if the kubelet recorded a start but exited before it started the container."""
        self.restarts -= 1 if self.last else 0
        self.container_id = (self.last or {}).get("containerID", "")
        self.terminated = self.last
        self.save()

    def end(self, ended: Exit, reason: str = "", message: str = "") -> None:
        """Record the container's exit status and the earliest time at which it may restart."""
        unknown = "" if ended.known else "ContainerStatusUnknown"
        self.terminated = {
            "exitCode": ended.code,
            "reason": reason or unknown or exit_reason(ended.code),
            "startedAt": timestamp(self.started_at),
            "finishedAt": timestamp(ended.finished_at),
            "containerID": self.container_id,
        }
        if ended.code > 128 and ended.known:
            self.terminated["signal"] = ended.code - 128
        if message:
            self.terminated["message"] = message
        back_off = BackOff(self.next_pause)
        self.resume_at = ended.finished_at + back_off.after(ended.finished_at - self.started_at)
        self.next_pause = back_off.next_pause
        self.save()
