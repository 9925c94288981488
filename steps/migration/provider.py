"""Recognizes a managed service, at which a setting is changed with the provider's tools instead of with SQL."""

from collections.abc import Mapping

from steps.core.blocker import Blocker
from steps.migration.blockers import cured_on_source


def is_azure(variables: Mapping[str, str]) -> bool:
    return "azure_server_name" in variables


def _place_of_settings(variables: Mapping[str, str]) -> str:
    if "aurora_version" in variables:
        return "the DB cluster parameter group"
    if variables.get("basedir", "").startswith("/rdsdbbin/"):
        return "the DB parameter group"
    if is_azure(variables):
        return "the server parameters"
    if variables.get("version", "").endswith("-google"):
        return "the database flags"
    return ""


def setting_obstacle(
    variables: Mapping[str, str], seen: str, setting: str, value: int | str, name: str = ""
) -> Blocker:
    """Return an obstacle that a new value of one of the source's settings removes."""
    if place := _place_of_settings(variables):
        return Blocker.of(seen, f"set {setting} to {value} in {place} of the source", name=name)
    return cured_on_source(seen, f"SET PERSIST {setting} = {value!r}", name=name)
