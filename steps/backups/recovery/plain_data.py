"""A plan's warnings about the unencrypted data that a person has accepted."""

import os

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.encryption import Keyring


def plain_data_warnings(backup: str, recovery: RecoveryPlan | None, *, is_encrypted: bool) -> list[str]:
    if Keyring.read(os.environ) is None:
        return []
    names = [] if is_encrypted else [f"The backup {backup}"]
    if recovery and recovery.has_plain_pieces:
        names.append("A binlog to replay")
    return [f"{name} is not encrypted, so anyone who can write to the bucket could have replaced it." for name in names]
