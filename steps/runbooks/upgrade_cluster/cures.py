"""The advice after a refused upgrade: first what removes an obstacle, and then the run that accepts the rest."""

from collections.abc import Sequence

from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import RESERVED_VARIABLES
from steps.cluster.model.version_path import UpgradeFinding
from steps.core.advice import Advice, Risk, manual
from steps.core.submission import submit
from steps.core.text import sentence

_DECISIONS = ("series", "downgrade", "operator")
"""The findings that have no cure, and only need consent."""
ADVISED_CONSENT = (*_DECISIONS, "account", "function")
"""The findings whose acceptance may be advised. The others can keep a server from starting."""


def cures(findings: Sequence[UpgradeFinding], cluster: Cluster) -> list[Advice]:
    """Return what removes each of the findings that stop an upgrade."""
    removed = [each.setting for each in findings if each.setting]
    reserved = [name for name in removed if RESERVED_VARIABLES.fullmatch(name)]
    advice = []
    if settings := "; ".join(f"{name}=DEFAULT" for name in removed if name not in reserved):
        reason = "The new version does not start with these settings. Remove them, and run the upgrade again."
        allow_outage = cluster.server_count < 3 or None
        advice.append(
            submit(
                "set-config", reason, Risk.DOWNTIME, cluster=cluster.name, settings=settings, allow_outage=allow_outage
            )
        )
    if reserved:
        reason = f"The new version does not start with {', '.join(reserved)}, which set-config does not change."
        command = submit("set-config", reason, cluster=cluster.name).command(cluster.namespace)
        advice.append(manual(f"Remove that from spec.mycnf, and update the ConfigMap with:\n{command}", reason))
    others = [each for each in findings if not each.setting and each.name not in _DECISIONS]
    return advice + [manual(sentence(each.means), f"{each.seen}.") for each in others]
