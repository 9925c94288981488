"""Two buckets on a real S3 server, with generated backups and binlogs in the first."""

import os

from steps.backups.binlogs.archive.history_choice import target_span
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.manifest import Manifest
from steps.backups.encryption import Keyring
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.pruning.removal import remove
from steps.runbooks.mirror_backups.step import mirror_backups
from steps.runbooks.verify_backup.objects import check_objects
from tests.help.backups.keys import new_key
from tests.help.s3.pieces import GeneratedArchive

ONLY_NEWEST = {"keep_last": 1, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0}


class Site:
    """The cluster `shop` and its mirror. The step's requests pass through `proxy`, and the test's do not."""

    def __init__(self, source, copy, parameters, proxy):
        self.source, self.copy, self.parameters, self.proxy = source, copy, parameters, proxy
        self.made = GeneratedArchive(source, Keyring.read({"TIPHYS_BACKUP_KEY": new_key()}), cluster="shop", days=1)

    def back_up(self, size=100, **fields):
        files = {"@.json": b"{}", "rows.zst": os.urandom(size), "empty": b""}
        return self.made.back_up(self.made.add().last.number, files=files, **fields)

    def mirror(self, **options):
        return mirror_backups.call(**{"namespace": "tiphys", "cluster": "shop", **self.parameters, **options})

    def prune_source(self):
        for backup in finished_backups(self.source)[1:]:
            remove(self.source, backup.name)
        prune_binlogs(self.source, "tiphys", "shop", created=self.made.created, dry_run=False)

    def listed(self):
        return [backup.name for backup in finished_backups(self.copy)]

    def contents(self, bucket):
        return {key: bucket.get(key) for folder in ("backups/", "binlogs/") for key in bucket.keys(folder)}

    def check_restorable(self):
        """Read each listed backup and its listed period as a restore does, and return the latest time."""
        reached = []
        extents = [archive.extent() for archive in archives_of(self.copy, "tiphys", "shop")]
        for backup in finished_backups(self.copy):
            folder = f"backups/{backup.name}/"
            manifest = Manifest.parse(self.copy.get(f"{folder}tiphys.json"), physical=True)
            assert not check_objects(self.copy, folder, manifest, 2).damaged and not backup.base_problem
            reached.append(backup.begin)
            for span in filter(None, (target_span(backup, extent) for extent in extents)):
                plan = plan_recovery(self.copy, [backup], RecoveryTarget(until=span.end), self.made.keyring)
                pieces = open_pieces(plan.archive, plan.numbers, plan.gtids, self.made.keyring)
                replayed = sum(1 for _, reader in pieces for _ in reader.transactions())
                assert replayed == (span.end - backup.begin) // self.made.interval
                reached.append(span.end)
        return max(reached, default=None)
