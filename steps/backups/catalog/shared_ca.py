"""Keeps apart the backups of installations that share a CA, and use the same namespace and cluster name.

Up to 0.10.0, they all had the same short ID: the first part of today's. A backup with that ID is ours, unless the
bucket shows that another installation uses the CA. Then it is ours only if it is of the same replication group as a
backup with our whole ID.
"""

from collections.abc import Collection, Iterable, Sequence

from steps.backups.catalog.model import Backup
from steps.clients.kube.installation import ca_part, is_whole
from steps.clients.mysql.gtid import GtidSet, uuids_of


def own_backups(backups: Sequence[Backup], installation: str, *, shares_ca: bool) -> list[Backup]:
    """Return those backups of one namespace and cluster name that are ours."""
    with_our_id = [each for each in backups if each.owner and each.owner == installation]
    with_short_id = [each for each in backups if is_whole(installation) and each.owner == ca_part(installation)]
    if shares_ca:
        our_groups = set(filter(None, map(_groups_of, with_our_id)))
        with_short_id = [each for each in with_short_id if _groups_of(each) in our_groups]
    return [*with_our_id, *with_short_id]


def likely_own_backups(backups: Sequence[Backup], installation: str) -> list[Backup]:
    """Return the backups that `latest` prefers: ours, or else those of any installation with our CA."""
    with_our_ca = [each for each in backups if each.owner and ca_part(each.owner) == ca_part(installation)]
    if not is_whole(installation):
        return with_our_ca
    return own_backups(backups, installation, shares_ca=is_ca_shared(backups, installation)) or with_our_ca


def is_ca_shared(backups: Sequence[Backup], installation: str, writers: Iterable[str] = ()) -> bool:
    """Return whether another installation with our CA has written backups of a cluster with this name.

    Args:
        backups: The backups of one namespace and cluster name, newest first.
        writers: Further IDs that have been used for that name.
    """
    if not is_whole(installation):
        return False
    short = ca_part(installation)
    owners = {*writers, *(each.owner for each in backups)}
    if any(ca_part(owner) == short for owner in owners - {installation, short}):
        return True
    with_short_id = [each for each in backups if each.owner == short]
    upgraded = min((each.begin for each in backups if each.owner == installation), default=None)
    is_still_used = upgraded is not None and any(each.begin > upgraded for each in with_short_id)
    return is_still_used or _groups_alternate(with_short_id)


def with_both_forms(owners: Collection[str], seen: Sequence[str]) -> set[str]:
    """Return the IDs that a mirror accepts. A short ID stands for one installation: the first with it in `seen`."""
    accepted = {*owners, *map(ca_part, owners)}
    for owner in filter(is_whole, seen):
        is_taken = any(is_whole(each) and ca_part(each) == ca_part(owner) for each in accepted)
        if ca_part(owner) in accepted and not is_taken:
            accepted.add(owner)
    return accepted


def _groups_alternate(backups: Sequence[Backup]) -> bool:
    """Return whether a group has backups before and after one of an unrelated group, so that both ran at once."""
    seen: set[str] = set()
    previous: frozenset[str] = frozenset()
    for groups in filter(None, map(_groups_of, backups)):
        if groups & seen and not groups & previous:
            return True
        seen |= groups
        previous = groups
    return False


def _groups_of(backup: Backup) -> frozenset[str]:
    try:
        return frozenset(uuids_of(GtidSet.parse(backup.gtid_executed)))
    except ValueError:
        return frozenset()
