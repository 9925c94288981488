"""The blockers of a move whose cure is SQL."""

from __future__ import annotations

from steps.clients.kube.pods import name_of
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core import blocker
from steps.core.advice import manual
from steps.core.text import capitalized, sentence

ON_SOURCE = "run on the source"


class Blocker(blocker.Blocker):
    @classmethod
    def on_source(cls, seen: str, *statements: str, cure: str = ON_SOURCE, name: str = "") -> Blocker:
        """Return a blocker that statements on the source remove. They must run in one session."""
        action = "\n".join([f"{capitalized(cure)}:", *(f"{each};" for each in statements)])
        return cls.of(seen, f"{cure}: {'; '.join(statements)}", manual(action, sentence(seen)), name=name)

    @classmethod
    def on_members(cls, seen: str, cluster: ClusterSnapshot, sql: str, *, cure: str, name: str) -> Blocker:
        """Return a blocker that SQL removes which does not replicate, and so must run on each member."""
        commands = [sql_command(cluster.cluster.namespace, name_of(pod), sql) for pod in cluster.servers]
        advice = manual("\n".join([f"{capitalized(cure)} on each member:", *commands]), sentence(seen))
        return cls.of(seen, f"{cure} on each member", advice, name=name)
