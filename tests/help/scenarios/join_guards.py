"""Runs a join guard for each cluster of a platform, as the label that the production checklist recommends would.

Scenarios restart members outside runbooks, and postpone the schedule that starts guards. Without a guard, they would
meet MySQL's bug at random. A test that wants no such guard sets the label, to any value.
"""

import threading
from contextlib import ExitStack, contextmanager, suppress

from steps.cluster.join_guard import guarding_joins
from steps.cluster.policy.declaration import JOIN_GUARD
from steps.core.errors import StepError


@contextmanager
def guarding_all_clusters(kube):
    stopped, guards = threading.Event(), {}

    def keep_only(names):
        for name in guards.keys() - names:
            guards.pop(name).close()
        for name in names - guards.keys():
            guards[name] = ExitStack()
            guards[name].enter_context(guarding_joins(kube, name))

    def run():
        while not stopped.wait(2):
            with suppress(StepError):
                groups = [each for each in kube.clusters() if each.server_count > 1 and each.is_initialized]
                keep_only({each.name for each in groups if JOIN_GUARD not in each.labels})
        keep_only(set())

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
