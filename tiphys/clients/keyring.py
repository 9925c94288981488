"""Reads the keys that encrypt backups, on the user's machine."""

import os
from collections.abc import Mapping
from contextlib import suppress

from steps.backups.encryption import PASSED_VARIABLE, VARIABLES, Keyring
from steps.backups.key_policy import SECRET, SOURCES, require_no_key_needed, requires_encryption
from steps.backups.status.keys import UsableKeys, usable_keys
from steps.clients.kube.errors import Forbidden, NotFound
from steps.core.errors import BadParameters, Refused, StepError
from tiphys.clients.secret_names import secret_name
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError


def read_keyring(cluster: UserClient, reason: str, optional: bool = False) -> Keyring | None:
    """Return the keys from the environment, or else from the installation's Secret.

    Args:
        reason: Why the keys are needed, for the error message.
        optional: Whether to return None if the Secret does not exist.
    """
    try:
        if keyring := Keyring.read(os.environ):
            return keyring
        name = secret_name(cluster, SECRET)
        return Keyring.read(_keys_in(cluster.secret(name)))
    except (NotFound, Forbidden) as error:
        if optional and isinstance(error, NotFound):
            return None
        raise ToolError(
            f"{reason}, and the Secret {name} cannot be read ({error}). Set the "
            "environment variable TIPHYS_BACKUP_KEY to the key."
        ) from error
    except (BadParameters, Refused) as error:
        raise ToolError(str(error)) from error


def keyring_for_upload(cluster: UserClient) -> Keyring | None:
    """Return the keys, or None if there are none and the namespace allows that."""
    keyring = read_keyring(cluster, "the upload must be encrypted", optional=True)
    if keyring is None:
        try:
            require_no_key_needed(_policy(cluster))
        except Refused as error:
            raise ToolError(str(error)) from error
    return keyring


def uses_key(cluster: UserClient) -> bool:
    """Return whether the installation refuses unencrypted data, as far as the user may read its objects."""
    environment = os.environ | _policy(cluster)
    with suppress(NotFound, Forbidden):
        environment |= _keys_in(cluster.secret(secret_name(cluster, SECRET)))
    return requires_encryption(environment)


def read_usable_keys(cluster: UserClient) -> UsableKeys | None:
    """Return the keys that a restore in the namespace would have, or None if the user cannot read them."""
    try:
        environment = {PASSED_VARIABLE: "true"} | _policy(cluster)
        with suppress(NotFound):
            environment |= _keys_in(cluster.secret(secret_name(cluster, SECRET)))
    except StepError:
        return None
    return usable_keys(environment)


def _keys_in(secret: Mapping[str, str]) -> dict[str, str]:
    return {variable: secret.get(key, "") for variable, key in VARIABLES.items()}


def _policy(cluster: UserClient) -> dict[str, str]:
    """Return the variables from which a step learns whether it needs a key."""
    data = {}
    for name in {config_map for config_map, _ in SOURCES.values()}:
        with suppress(NotFound, Forbidden):
            data[name] = cluster.config_map(name)
    return {variable: data.get(name, {}).get(key, "") for variable, (name, key) in SOURCES.items()}
