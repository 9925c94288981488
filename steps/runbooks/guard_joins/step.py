"""The `guard-joins` step, which runs for as long as its cluster has the join guard's label."""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import dataclass

from steps.cluster import client
from steps.cluster.join_guard import guarding_joins
from steps.cluster.policy.declaration import JOIN_GUARD
from steps.cluster.policy.declared import may_be_on
from steps.core.declare import parameter, step, target_options
from steps.core.errors import Temporary
from steps.core.polling import poll
from steps.core.termination import stop_on_sigterm

LABEL_SECONDS = 5.0


@dataclass(frozen=True)
class GuardJoinsOutputs:
    summary: str = parameter("Reason why the guard stopped.", is_global=True)


@step("guard-joins")
@target_options
def guard_joins(namespace: str, cluster: str) -> GuardJoinsOutputs:
    """Follow each tagged transaction with an untagged one, while the cluster has the label tiphys.dev/join-guard."""
    kube, terminated = client.connect(namespace), stop_on_sigterm()
    with guarding_joins(kube, cluster):
        for _ in poll(math.inf, LABEL_SECONDS):
            if terminated():
                break
            with suppress(Temporary):
                resource = kube.find_cluster(cluster)
                if resource is None or not may_be_on(kube, resource, JOIN_GUARD):
                    return GuardJoinsOutputs(f"no cluster {cluster} has the label {JOIN_GUARD}=on")
    raise Temporary("The join guard was stopped.")  # After an eviction, Argo's retry is faster than the schedule.
