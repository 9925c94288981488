"""Does the work of `guard-joins` for each cluster of a platform, because scenarios postpone its schedule.

Scenarios restart members outside runbooks. Without a guard, they would meet MySQL's bug at random. A cluster with the
label `on` relies on the guard's events alone, and one without the label gets a thread.
"""

import threading
from contextlib import ExitStack, contextmanager, suppress
from unittest import mock

from steps.backups.restoring.stored_request import ANNOTATION as RESTORE_ANNOTATION
from steps.clients.mysql import connection
from steps.cluster.locks.record import read_annotation
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.core.errors import StepError


@contextmanager
def _guards_marked_as_steps():
    """Mark the guards' sessions like those of `guard-joins`, because some drills refuse other administrators."""
    original = connection._attributes

    def attributes(credentials):
        is_guard = threading.current_thread().name == "join-guard"
        return {"program_name": "tiphys"} if is_guard else original(credentials)

    with mock.patch.object(connection, "_attributes", attributes):
        yield


@contextmanager
def guarding_all_clusters(kube):
    stopped, guards = threading.Event(), {}

    def keep_only(names):
        for name in guards.keys() - names:
            guards.pop(name).close()
        for name in names - guards.keys():
            guards[name] = ExitStack()
            guards[name].enter_context(guarding_joins(ClusterHandle(kube, name)))

    def run():
        while not stopped.wait(5):
            with suppress(StepError):
                groups = [each for each in kube.clusters() if each.server_count > 1 and each.is_initialized]
                keep_only({each.name for each in groups if JOIN_GUARD not in each.labels})
                for each in groups:
                    is_idle = read_annotation(each) is None and RESTORE_ANNOTATION not in each.annotations
                    if each.labels.get(JOIN_GUARD) == "on" and is_idle:
                        reconcile_guard_events(ClusterHandle(kube, each.name))
        keep_only(set())

    thread = threading.Thread(target=run, name="join-guard", daemon=True)
    thread.start()
    try:
        with _guards_marked_as_steps():
            yield
    finally:
        stopped.set()
        thread.join()
