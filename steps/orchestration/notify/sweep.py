"""The notification sweep, which periodically checks all runs from within the `reap` step.

It sends the notifications that the runs' own `notify` steps missed, and retries failed deliveries.
"""

import functools
import queue
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.failures import NOTIFY
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import CHECK_LABEL, TRIGGER_LABEL
from steps.core.errors import StepError
from steps.core.log import log
from steps.orchestration.notify import delivery, senders
from steps.orchestration.notify import state as stored
from steps.orchestration.notify.network import applied
from steps.orchestration.notify.run import Run, valid_name
from steps.orchestration.notify.settings import Settings, read_settings

LIST_SECONDS = 20.0
"""How long the notification sweep waits for `reap` to share its list of runs.

After this time, the sweep fetches its own list, which doubles the pod's memory use.
"""

FINISH_SECONDS = 90.0
"""How long `reap` waits for the notification sweep after its own cleanup has finished."""

_PART_OF = "app.kubernetes.io/part-of"


@contextmanager
def sweeping(kube: Kube) -> Iterator[Callable[[list[Object]], None]]:
    """Run the notification sweep in a background thread while the `with` block runs.

    A delay or failure in one does not affect the other. The heartbeat URL is requested only if both succeed.

    Yields:
        A function that the block calls to pass its list of all runs to the sweep.
    """
    shared: queue.SimpleQueue[list[Object] | None] = queue.SimpleQueue()
    succeeded: list[Settings] = []

    def list_runs() -> list[Object]:
        try:
            runs = shared.get(timeout=LIST_SECONDS)
        except queue.Empty:
            runs = None
        return kube.all("workflows") if runs is None else runs

    def work() -> None:
        with contained():
            succeeded.append(sweep(kube, list_runs))

    thread = threading.Thread(target=work, name="sweep", daemon=True)
    thread.start()
    try:
        yield shared.put
    finally:
        shared.put(None)
        thread.join(FINISH_SECONDS)
    if succeeded and succeeded[0].heartbeat:
        try:
            with applied(succeeded[0].network):
                senders.request("GET", succeeded[0].heartbeat)
            log("heartbeat-sent")
        except senders.NotSent as error:
            log("heartbeat-failed", why=str(error))


@contextmanager
def contained() -> Iterator[None]:
    """Log and suppress any exception from the `with` block.

    A `StepError` is logged with its message. For other exceptions only the type is logged, because the message may
    contain a secret URL.
    """
    try:
        yield
    except Exception as error:
        log("notifications-failed", why=str(error) if isinstance(error, StepError) else type(error).__name__)


def sweep(kube: Kube, list_runs: Callable[[], Sequence[Object]], now: datetime | None = None) -> Settings:
    """Evaluate all runs, deliver every queued message, and return the settings that were used."""
    settings = read_settings(kube)
    if not settings.destinations:
        _skip_history(kube, now or datetime.now(UTC))
        return settings

    @functools.cache
    def is_our_template(name: str) -> bool:
        template = kube.find("workflowtemplates", name) if valid_name(name) else None
        return template is not None and _is_labelled(template)

    def is_ours(run: Run) -> bool:
        if CHECK_LABEL in run.labels:
            return False
        # Fall back to the run's `spec`, because an invalid or pending run may have no `storedWorkflowTemplateSpec`.
        templates = (run.status.get("storedWorkflowTemplateSpec") or run.spec).get("templates") or []
        if TRIGGER_LABEL in run.labels or _is_labelled(run.workflow):
            return True
        if templates:
            return any(item.get("name") == NOTIFY or _is_labelled(item) for item in templates)
        return is_our_template(run.template)

    runs = list(filter(is_ours, map(Run, list_runs())))
    delivery.notify(kube, settings, now or datetime.now(UTC), lambda rules: rules.sweep(runs), backlog=True)
    return settings


def _is_labelled(item: Object) -> bool:
    return Meta(item).labels.get(_PART_OF) == "tiphys"


def _skip_history(kube: Kube, now: datetime) -> None:
    """Reset `State.since` while notifications are disabled, so that enabling them does not report old runs."""
    if (kube.find("configmaps", stored.STATE_CONFIGMAP) or {}).get("data"):
        stored.update(kube, now, lambda state: setattr(state, "since", ""))
