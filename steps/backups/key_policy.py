"""Decides whether an installation may store or trust unencrypted data.

The decision depends only on Kubernetes objects, which reach a step as environment variables. Someone who can write to
the bucket therefore cannot change it.
"""

import os
from collections.abc import Mapping

import click

from steps.clients.s3.settings import CONFIG_MAP
from steps.core.advice import manual
from steps.core.declare import option
from steps.core.errors import BadParameters, Refused

SECRET = "tiphys-backup-key"
KEY_VARIABLE = "TIPHYS_BACKUP_KEY"
KEY_RECORD, USED = "tiphys-encryption", "used-key"
"""The ConfigMap and its key in which steps record the fingerprint of the backup key."""
REQUIRED, RETIRED = "require-encryption", "retired-backup-key"
"""The settings that require a key before the first one is used, and that end the use of a key."""
USED_VARIABLE = "TIPHYS_USED_BACKUP_KEY"
REQUIRED_VARIABLE = "TIPHYS_REQUIRE_ENCRYPTION"
RETIRED_VARIABLE = "TIPHYS_RETIRED_BACKUP_KEY"
SOURCES = {
    USED_VARIABLE: (KEY_RECORD, USED),
    REQUIRED_VARIABLE: (CONFIG_MAP, REQUIRED),
    RETIRED_VARIABLE: (CONFIG_MAP, RETIRED),
}
"""Maps each environment variable to the ConfigMap and the key that provide its value."""
UNENCRYPTED = "unencrypted"
"""The value of the parameter `accept` with which a person accepts unencrypted data."""
ACCEPTED_VARIABLE = "TIPHYS_UNENCRYPTED_ACCEPTED"
_OFF = ("off", "false", "no", "")

accept_option = option(
    "--accept",
    type=click.Choice([UNENCRYPTED]),
    default=None,
    help="With `unencrypted`, use the named data although the installation has a backup key and that data or the "
    "binlogs after it are not encrypted. Anyone who can write to the bucket could have replaced them.",
)


def requires_encryption(environment: Mapping[str, str]) -> bool:
    has_key = bool(environment.get(KEY_VARIABLE, "").strip())
    return has_key or bool(_unretired_key(environment)) or _is_switched_on(environment)


def require_no_key_needed(environment: Mapping[str, str]) -> None:
    """Raise Refused if the installation must not work without a key."""
    if _is_switched_on(environment):
        raise Refused(
            f"The setting {REQUIRED} is on, but the Secret {SECRET} has no key. Set `key` in the Secret, or turn the "
            f"setting off in the ConfigMap {CONFIG_MAP}."
        )
    if fingerprint := _unretired_key(environment):
        raise missing_key("This installation has used", fingerprint)


def missing_key(user: str, fingerprint: str) -> Refused:
    """Return the refusal to go on without a key. `user` is the start of a sentence that ends with the key."""
    reason = f"{user} the backup key {fingerprint}, but the Secret {SECRET} has no key."
    action = (
        f"Put the key back into the Secret. To stop encrypting on purpose, set {RETIRED} to {fingerprint} in the "
        f"ConfigMap {CONFIG_MAP}."
    )
    return Refused(f"{reason} {action}", advice=[manual(action, reason)])


def accept_unencrypted(accept: str | None, name: str) -> None:
    """Apply the parameter `accept` to all later reads of this process. `name` is the value of `backup` or `file`."""
    os.environ.pop(ACCEPTED_VARIABLE, None)
    if accept != UNENCRYPTED:
        return
    if name == "latest":
        raise BadParameters(
            f"accept={UNENCRYPTED} needs the name of a backup, because anyone who can write to the bucket could add "
            "the latest one. Set backup=NAME."
        )
    os.environ[ACCEPTED_VARIABLE] = UNENCRYPTED


def accepted() -> str:
    """Return the value of `accept` for a step that this process calls."""
    return os.environ.get(ACCEPTED_VARIABLE, "")


def _unretired_key(environment: Mapping[str, str]) -> str:
    used = environment.get(USED_VARIABLE, "").strip()
    return "" if used == environment.get(RETIRED_VARIABLE, "").strip() else used


def _is_switched_on(environment: Mapping[str, str]) -> bool:
    """An invalid value counts as on."""
    return environment.get(REQUIRED_VARIABLE, "").strip().lower() not in _OFF
