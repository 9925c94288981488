"""Installs the plugins and components of a backup's server that its accounts, indexes or later statements may need.

INSTALL is not replicated, and secondaries refuse it. So only a server that is alone gets them; its clones inherit them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.dumps.metadata import RestorePlan
from steps.dumps.source_settings import SourceSettings, read_settings
from steps.log import log
from steps.mysql.connection import query, quoted, refuses_statement
from steps.restore.settings_plan import grants_privilege, uses_plugin

NAMED_KINDS = ("AUTHENTICATION", "FTPARSER")
"""Types of the plugins that SQL statements name."""
_IGNORED = ("group_replication", "clone", "auth_socket", "keyring", "validate_password", "log_sink", "log_filter")
"""Parts of names. The operator installs the first three; no statement depends on the others."""


@dataclass(frozen=True)
class Extension:
    """A plugin or component.

    Attributes:
        name: a plugin's name, or a component's URN.
        library: a plugin's file; empty for a component.
        is_named: whether SQL statements name it. Others matter only for their privileges and functions.
    """

    name: str
    library: str = ""
    is_named: bool = False

    @property
    def install(self) -> str:
        """The statement that installs it, for messages."""
        if self.library:
            return f"INSTALL PLUGIN {self.name} SONAME '{self.library}'"
        return f"INSTALL COMPONENT '{self.name}'"


def installable(source: SourceSettings, target: SourceSettings) -> list[Extension]:
    """Return the source's extensions that the target lacks, except the ignored ones."""
    found = [
        Extension(name, plugin.library, plugin.kind in NAMED_KINDS)
        for name, plugin in source.plugins.items()
        if plugin.library and name not in target.plugins
    ] + [Extension(urn) for urn in source.components if urn not in target.components]
    return [one for one in found if not any(word in one.name for word in _IGNORED)]


def has_extensions(plan: RestorePlan) -> bool:
    """Return whether a new cluster should start with one server, so that extensions can be installed."""
    return bool(installable(plan.settings, SourceSettings()))


def wanted(source: SourceSettings, target: SourceSettings) -> list[Extension]:
    """Return the installable extensions that statements may depend on."""
    return [one for one in installable(source, target) if one.is_named or _lacking_names(source, target)]


def _lacking_names(source: SourceSettings, target: SourceSettings) -> set[str]:
    return {*source.privileges, *source.functions} - {*target.privileges, *target.functions}


def install(connection: Any, source: SourceSettings) -> None:
    """Install what is wanted. The server does not report which extension adds a privilege, so each one is tried."""
    target = read_settings(connection)
    for one in wanted(source, target):
        lacking = _lacking_names(source, target)
        if not (one.is_named or lacking) or not _try_to_install(connection, one):
            continue
        target = read_settings(connection)
        if one.is_named or _lacking_names(source, target) != lacking:
            log("extension-installed", statement=one.install)
        elif one.library:
            query(connection, f"UNINSTALL PLUGIN {quoted(one.name)}")
        else:
            query(connection, "UNINSTALL COMPONENT %s", [one.name])


def _try_to_install(connection: Any, one: Extension) -> bool:
    import mysql.connector

    try:
        if one.library:
            query(connection, f"INSTALL PLUGIN {quoted(one.name)} SONAME %s", [one.library])
        else:
            query(connection, "INSTALL COMPONENT %s", [one.name])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        log("warning-given", message=f"The backup's server had {one.name}, but {one.install} fails here: {error}")
        return False
    return True


def unmet_needs(plan: RestorePlan, members: Sequence[SourceSettings], *, all_possible: bool) -> list[str]:
    """Return a reason to refuse if a member lacks a plugin or privilege that the backup uses.

    Args:
        plan: the backup.
        members: the settings of each member.
        all_possible: also count what could be installed and only a replayed statement might use.
    """
    source, needs, fixes = plan.settings, set[str](), set[str]()
    for member in members:
        candidates = installable(source, member)
        plugins = {
            name
            for name, plugin in source.plugins.items()
            if plugin.kind in NAMED_KINDS and name not in member.plugins
            if uses_plugin(plan, name) or (all_possible and any(one.name == name for one in candidates))
        }
        # Without a candidate, a missing privilege is one that a newer MySQL version has removed.
        providers = [one for one in candidates if not one.is_named]
        lacking = set(source.privileges) - set(member.privileges) if providers else ()
        privileges = {name for name in lacking if all_possible or grants_privilege(plan, name)}
        needs |= {f"plugin {name}" for name in plugins} | {f"privilege {name}" for name in privileges}
        fixes |= {one.install for one in candidates if one.name in plugins or (privileges and one in providers)}
    if not needs:
        return []
    by_hand = f", or run on every member, with super_read_only off: {'; '.join(sorted(fixes))}" if fixes else ""
    return [
        f"the cluster lacks the {', '.join(sorted(needs))} of the backup's server. Restore with create=true and the "
        f"backup's MySQL version{by_hand}. With accept-missing=true, what depends on it is not restored"
    ]
