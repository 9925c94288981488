"""Reported problems and undelivered messages, stored in the ConfigMap tiphys-notify-state.

Messages are stored whole, so they outlive their Workflow. Every part of the state has a size limit.
"""

import json
import random
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from datetime import datetime, timedelta

from steps.clients.kube.errors import Conflict
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.core import polling
from steps.core.errors import BadParameters, Temporary
from steps.core.log import log
from steps.core.timestamps import format_time
from steps.orchestration.notify.message import Message

STATE_CONFIGMAP = "tiphys-notify-state"
KEY = "state.json"

MAX_SEEN, MAX_CONDITIONS, MAX_QUEUED = 3000, 300, 200
MAX_BYTES = 800_000
"""Maximum size of the stored state, which must stay below the 1 MiB limit of a ConfigMap."""
KEEP_QUEUED, KEEP_CONDITIONS = timedelta(days=7), timedelta(days=90)


@dataclass
class Condition:
    """A problem that was reported and has not ended.

    Attributes:
        since: Time of the first occurrence.
        last: Time of the latest occurrence.
        told: Time of the latest message.
        causes: For a failed run, a digest of the cause. For a health check, the names of the critical checks. For a
            waiting or stuck run, its name and title.
    """

    cluster: str
    since: str
    last: str
    told: str = ""
    count: int = 0
    causes: list[str] = field(default_factory=list)


@dataclass
class Queued:
    """A message that has not reached every destination.

    Attributes:
        waiting: IDs of the destinations that have not received it.
        sent: IDs of the destinations that have received it.
        claimed_until: Time until which the message is reserved for the pod that is sending it.
    """

    id: str
    message: Message
    waiting: list[str]
    sent: list[str] = field(default_factory=list)
    claimed_until: str = ""


@dataclass
class State:
    """The notification state, as stored in the ConfigMap tiphys-notify-state.

    Attributes:
        since: Runs that finished before this time are ignored.
        seen: Time at which each finished run was evaluated, by `Run.id`. It covers the runs that ended after `since`.
        conditions: Open problems, by message key.
    """

    since: str = ""
    seen: dict[str, str] = field(default_factory=dict)
    conditions: dict[str, Condition] = field(default_factory=dict)
    queue: list[Queued] = field(default_factory=list)

    def dump(self) -> str:
        return json.dumps(asdict(self), ensure_ascii=False, separators=(",", ":"))

    def trim(self, now: datetime) -> list[Message]:
        """Remove the oldest records until the state is within its size limits. Return any dropped messages."""
        self.seen = dict(sorted(self.seen.items(), key=lambda item: item[1])[-MAX_SEEN:])
        recent = [item for item in self.conditions.items() if item[1].last >= format_time(now - KEEP_CONDITIONS)]
        self.conditions = dict(sorted(recent, key=lambda item: item[1].last)[-MAX_CONDITIONS:])
        before = self.queue = [item for item in self.queue if item.waiting]
        self.queue = [item for item in before if item.message.at >= format_time(now - KEEP_QUEUED)][-MAX_QUEUED:]
        while self.queue and len(self.dump().encode()) > MAX_BYTES:
            self.queue = self.queue[10:]
        kept = {item.id for item in self.queue}
        return [item.message for item in before if item.id not in kept]


def load(text: str) -> State:
    """Parse the stored state. A damaged state is discarded, because it would otherwise block all notifications."""
    if not text:
        return State()
    try:
        stored = json.loads(text)
        return State(
            str(stored["since"]),
            dict(stored["seen"]),
            {key: Condition(**value) for key, value in stored["conditions"].items()},
            [Queued(**{**item, "message": Message(**item["message"])}) for item in stored["queue"]],
        )
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        log("notification-state-reset", why=type(error).__name__)
        return State()


def update[T](kube: Kube, now: datetime, change: Callable[[State], T]) -> T:
    """Call `change` on the stored state, save the state, and return the result of the call.

    `change` is called again if another pod has written the state in the meantime.
    """
    for _ in polling.poll(20, interval=random.uniform(0.1, 0.5)):
        config_map = kube.find("configmaps", STATE_CONFIGMAP)
        if config_map is None:
            raise BadParameters(
                f"The ConfigMap {STATE_CONFIGMAP} is missing from namespace {kube.namespace}. Apply the Tiphys "
                "manifests again."
            )
        stored = (config_map.get("data") or {}).get(KEY, "")
        state = load(stored)
        result = change(state)
        dropped = state.trim(now)
        try:
            if (text := state.dump()) != stored:
                version = Meta(config_map).resource_version
                kube.patch("configmaps", STATE_CONFIGMAP, {"data": {KEY: text}}, resource_version=version)
        except Conflict:
            continue
        for message in dropped:
            log("notification-dropped", title=message.title, at=message.at)
        return result
    raise Temporary(f"The ConfigMap {STATE_CONFIGMAP} could not be updated, because other pods kept changing it.")
