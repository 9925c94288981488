"""Installs the source server's plugins and components that restored accounts, indexes or statements may need.

INSTALL is not replicated, and secondaries reject it. Extensions are therefore installed only on a single-server
cluster, and clones of that server inherit them.
"""

from collections.abc import Sequence
from dataclasses import dataclass

lazy import mysql.connector

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source_settings import SourceSettings, read_settings
from steps.backups.loading.settings_plan import grants_privilege, uses_plugin
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.core.log import log

NAMED_KINDS = ("AUTHENTICATION", "FTPARSER")
"""Plugin types that SQL statements refer to by name."""
_IGNORED = ("group_replication", "clone", "auth_socket", "keyring", "validate_password", "log_sink", "log_filter")
"""Extensions whose names contain one of these strings are ignored.

The operator installs Group Replication, clone and `auth_socket` itself. The keyring, password validation and logging
extensions are not needed by any SQL statement.
"""


@dataclass(frozen=True)
class Extension:
    """A plugin or component.

    Attributes:
        name: The plugin name or component URN.
        library: The plugin's shared library. Empty for a component.
        is_named: Whether SQL statements refer to it by name. Other extensions only provide privileges and functions.
    """

    name: str
    library: str = ""
    is_named: bool = False

    @property
    def install(self) -> str:
        """The INSTALL statement, for use in messages."""
        if self.library:
            return f"INSTALL PLUGIN {self.name} SONAME '{self.library}'"
        return f"INSTALL COMPONENT '{self.name}'"


def installable(source: SourceSettings, target: SourceSettings) -> list[Extension]:
    """Return the source's plugins and components that the target lacks, except those that match `_IGNORED`."""
    found = [
        Extension(name, plugin.library, plugin.kind in NAMED_KINDS)
        for name, plugin in source.plugins.items()
        if plugin.library and name not in target.plugins
    ] + [Extension(urn) for urn in source.components if urn not in target.components]
    return [extension for extension in found if not any(word in extension.name for word in _IGNORED)]


def has_extensions(plan: RestorePlan) -> bool:
    """Return whether the source had plugins or components that the restore may have to install.

    They can be installed only while the new cluster has a single server.
    """
    return bool(installable(plan.settings, SourceSettings()))


def wanted(source: SourceSettings, target: SourceSettings) -> list[Extension]:
    """Return the plugins and components to install, because restored or replayed SQL may depend on them.

    Only those that the source server had and the target server lacks are considered.
    """
    return [
        extension for extension in installable(source, target) if extension.is_named or _lacking_names(source, target)
    ]


def _lacking_names(source: SourceSettings, target: SourceSettings) -> set[str]:
    return {*source.privileges, *source.functions} - {*target.privileges, *target.functions}


def install(connection: Connection, source: SourceSettings) -> None:
    """Install the source's plugins and components that the restore needs.

    MySQL does not report which extension provides a privilege, so the candidates are tried one at a time.
    """
    target = read_settings(connection)
    for extension in wanted(source, target):
        lacking = _lacking_names(source, target)
        if not (extension.is_named or lacking) or not _try_to_install(connection, extension):
            continue
        target = read_settings(connection)
        if extension.is_named or _lacking_names(source, target) != lacking:
            log("extension-installed", statement=extension.install)
        elif extension.library:
            query(connection, f"UNINSTALL PLUGIN {quoted(extension.name)}")
        else:
            query(connection, "UNINSTALL COMPONENT %s", [extension.name])


def _try_to_install(connection: Connection, extension: Extension) -> bool:

    try:
        if extension.library:
            query(connection, f"INSTALL PLUGIN {quoted(extension.name)} SONAME %s", [extension.library])
        else:
            query(connection, "INSTALL COMPONENT %s", [extension.name])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        log(
            "warning-given",
            message=f"The backup's server had {extension.name}, but {extension.install} fails here: {error}",
        )
        return False
    return True


def unmet_needs(plan: RestorePlan, members: Sequence[SourceSettings], *, all_possible: bool) -> list[str]:
    """Return a reason to refuse the restore if a member lacks a plugin or privilege that the backup uses.

    Args:
        members: The settings of each member.
        all_possible: Also require the source's other extensions, because a replayed statement might use them.
    """
    source, needs, fixes = plan.settings, set[str](), set[str]()
    for member in members:
        candidates = installable(source, member)
        plugins = {
            name
            for name, plugin in source.plugins.items()
            if plugin.kind in NAMED_KINDS and name not in member.plugins
            if uses_plugin(plan, name) or (all_possible and any(extension.name == name for extension in candidates))
        }
        # Ignore a missing privilege if none of the source's plugins or components could provide it.
        # If no plugin or component provides a missing privilege, a newer MySQL version must have removed it.
        providers = [extension for extension in candidates if not extension.is_named]
        lacking = set(source.privileges) - set(member.privileges) if providers else ()
        privileges = {name for name in lacking if all_possible or grants_privilege(plan, name)}
        needs |= {f"plugin {name}" for name in plugins} | {f"privilege {name}" for name in privileges}
        fixes |= {
            extension.install
            for extension in candidates
            if extension.name in plugins or (privileges and extension in providers)
        }
    if not needs:
        return []
    manual_fix = f", or run this on every member with super_read_only off: {'; '.join(sorted(fixes))}" if fixes else ""
    return [
        (
            f"the cluster lacks the {', '.join(sorted(needs))} of the backup's server. Restore with create=true and "
            f"the backup's MySQL version{manual_fix}. With accept-missing=true, dependent objects are not restored"
        )
    ]
