"""The kubelet's persistent per-pod state, stored in a file in the pod's directory."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

from tiphys.local.process.files import write_json

FILE = "pod.json"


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
        except (FileNotFoundError, ValueError):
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
