"""Copies finished backups: bases before their differentials, and files before their manifest."""

from collections.abc import Iterator, Mapping, Sequence

from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from steps.backups.dump_format.source import download_manifest, stored_manifest
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound
from steps.core.log import log, progress
from steps.runbooks.mirror_backups.buckets import Copier, DamagedSource, Sides, rejecting_unreadable

STREAMS = 3
FILES_AHEAD = 16


def in_copy_order(missing: Sequence[Backup]) -> Iterator[Backup]:
    """Yield the newest backups first, because they protect the most, but each base before its differentials."""
    remaining = {backup.name: backup for backup in missing}
    for backup in missing:
        names = [backup.base.name, backup.name] if backup.base else [backup.name]
        yield from (remaining.pop(name) for name in names if name in remaining)


def copy_backup(sides: Sides, name: str, mirrored: Sequence[Backup]) -> bool:
    """Copy a backup. Return False if the source has pruned it meanwhile.

    Raises:
        DamagedSource: The copy could not be restored. It has no manifest, so it is not listed.
    """
    folder = backup_prefix(name)
    source = sides.source.holder(folder + MANIFEST)
    copier = Copier(source, sides.mirror, STREAMS)
    try:
        with rejecting_unreadable():
            content = download_manifest(source, folder)
            manifest = _checked_manifest(sides, name, content, mirrored)
            _copy_files(copier, folder, name, manifest.objects)
    except (ObjectNotFound, DamagedSource) as error:
        if not source.keys(folder + MANIFEST):
            return False
        raise DamagedSource(f"{name} was not copied: {error}") from error
    copier.put(folder + MANIFEST, content)
    log("backup-mirrored", backup=name, files=len(manifest.objects), bytes=manifest.size)
    return True


def lost_files(sides: Sides, backup: Backup, sizes: Mapping[str, int]) -> list[str]:
    """Return what a copy with the listing `sizes` lacks. Its manifest is read only if the listings leave doubt."""
    folder = backup_prefix(backup.name)
    if folder + MANIFEST not in sizes:
        return [MANIFEST]
    has_full_size = sum(sizes.values()) - sizes[folder + MANIFEST] == backup.size
    if has_full_size and sizes == sides.source.keys(folder):
        return []
    try:
        files = stored_manifest(sides.mirror, folder).objects
    except InvalidDump, ObjectNotFound:
        return [MANIFEST]
    return [name for name, file in files.items() if sizes.get(folder + name) != file.size]


def copy_again(sides: Sides, name: str, lost: Sequence[str], mirrored: Sequence[Backup]) -> None:
    """Copy lost files. They must match the mirror's own manifest, if it still has one."""
    if MANIFEST in lost:
        copy_backup(sides, name, mirrored)
        return
    folder = backup_prefix(name)
    manifest = stored_manifest(sides.mirror, folder)
    files = {file: entry for file, entry in manifest.objects.items() if file in lost}
    _copy_files(Copier(sides.source, sides.mirror, STREAMS), folder, name, files)


def _checked_manifest(sides: Sides, name: str, content: bytes, mirrored: Sequence[Backup]) -> Manifest:
    try:
        manifest = Manifest.parse(content, physical=True)
        for gtids in (manifest.gtid_executed, manifest.gtid_after):
            GtidSet.parse(gtids)
    except (InvalidDump, ValueError) as error:
        raise DamagedSource(str(error)) from error
    is_ours = (manifest.name, manifest.namespace, manifest.cluster) == (name, sides.namespace, sides.cluster)
    if not is_ours or cluster_of(name) != sides.cluster:
        raise DamagedSource(f"its name or its manifest is not that of a backup of {sides.namespace}/{sides.cluster}")
    if outside := [file for file in manifest.objects if not _is_inside_folder(file)]:
        raise DamagedSource(f"its manifest has the file name {outside[0]!r:.80}")
    base = manifest.base
    if base and not any(each.name == base.name and base.matches(each.encryption) for each in mirrored):
        raise DamagedSource(f"the mirror does not have its base {base.name!r:.80}")
    return manifest


def _is_inside_folder(file: str) -> bool:
    """A server that stores objects as files may resolve `..` in a key."""
    parts = file.replace("\\", "/").split("/")
    return parts[0] != MANIFEST and not {"", ".", ".."} & set(parts)


def _copy_files(copier: Copier, folder: str, backup: str, files: Mapping[str, File]) -> None:
    def copy(name: str) -> int:
        file = files[name]
        copier.copy(folder + name, file.size, file.sha256)
        return file.size

    with progress(backup, sum(file.size for file in files.values()), "bytes") as bar:
        for size in map_ahead(copy, files, FILES_AHEAD):
            bar.advance(size)
