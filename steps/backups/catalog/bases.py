"""The dependency of a differential backup on its base."""

import re
from dataclasses import replace

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL, PASS
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import CONCURRENCY
from steps.core.threads import map_in_threads


def with_base_problems(bucket: Bucket, backups: list[Backup]) -> list[Backup]:
    """Set `base_problem` for each differential. This takes one listing for each base that has one."""
    needed = {each.base.name for each in backups if each.base}
    bases = {each.name: each for each in backups if each.name in needed}
    is_whole = map_in_threads(lambda base: _is_whole(bucket, base), bases.values(), CONCURRENCY)
    incomplete = {name for name, whole in zip(bases, is_whole, strict=True) if not whole}
    return [
        with_base_problem(each, bases.get(each.base.name), lacks_files=each.base.name in incomplete)
        if each.base
        else each
        for each in backups
    ]


def with_base_problem(differential: Backup, base: Backup | None, *, lacks_files: bool = False) -> Backup:
    problem = ""
    if base is None:
        problem = "is missing or unreadable"
    elif differential.base and not differential.base.matches(base.encryption):
        problem = "has been replaced"
    elif lacks_files:
        problem = "lacks files"
    elif base.verdict == FAIL and not _has_passed_since(differential, base):
        problem = "has failed verification"
    return replace(differential, base_problem=problem)


def _has_passed_since(differential: Backup, base: Backup) -> bool:
    passed, failed = differential.verification, base.verification
    return bool(passed and failed and differential.verdict == PASS and passed.at > failed.at)


def _is_whole(bucket: Bucket, base: Backup) -> bool:
    prefix = backup_prefix(base.name)
    return sum(size for key, size in bucket.keys(prefix).items() if key != prefix + MANIFEST) >= base.size


def dependents_of(catalog: Catalog, base: Backup) -> list[str]:
    """Return the names of the backups that need a base, including the unreadable ones that may need it."""
    readable = [each.name for each in catalog.backups if each.base and each.base.name == base.name]
    # Names sort by time, and a differential always uses the newest base of its owner.
    bases = (each for each in catalog.of(base.cluster, base.namespace) if each.is_base and each.owner == base.owner)
    later_bases = [each.name for each in bases if each.name > base.name]
    unreadable = [name for name in catalog.unreadable if name > base.name]
    if later_bases:
        return readable + [name for name in unreadable if name < min(later_bases)]
    # Only its name shows the cluster of an unreadable backup. The match is loose, so that a renamed folder counts too.
    return readable + [name for name in unreadable if re.match(rf"{re.escape(base.cluster)}-\d", name)]
