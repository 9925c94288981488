"""Exempts from a comparison the accounts that a backup with `exclude` has locked and left without a password."""

from dataclasses import replace

from steps.backups.comparison.inventory import Inventory
from steps.backups.dump_format.account_statement import CreateUser
from steps.backups.dump_format.excluded_accounts import NO_PASSWORD


def with_source_logins(copy: Inventory, source: Inventory) -> tuple[Inventory, list[str]]:
    """Return the copy with the source's CREATE USER statement for these accounts, and their names."""
    shared = sorted(copy.accounts.keys() & source.accounts.keys())
    names = [name for name in shared if _is_withheld(copy.accounts[name][0], source.accounts[name][0])]
    accounts = {name: (source.accounts[name][0], copy.accounts[name][1]) for name in names}
    return replace(copy, accounts=copy.accounts | accounts), names


def _is_withheld(in_copy: str, in_source: str) -> bool:
    restored, original = CreateUser.parse(in_copy), CreateUser.parse(in_source)
    if restored is None or original is None or restored == original:
        return False
    # A replay may have changed the password or the lock since.
    has_no_password = restored.hash == NO_PASSWORD.get(restored.plugin)
    return has_no_password or restored == original.locked()
