"""Pure functions that plan a configuration change by comparing the requested settings with the current values."""

import textwrap
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from steps.clients.mysql.option_file import has_value, loose_settings, merge_settings, same_value, settings_of
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.operations.restarts.restart_plan import restart_scope
from steps.core.text import WIDTH
from steps.runbooks.set_config.settings import Setting

NARROWEST = 8
HEAD = ("setting", "kind", "where", "current", "requested", "takes effect")
NOTHING = "not set"
COMPILED, DYNAMIC, COMMAND_LINE = "COMPILED", "DYNAMIC", "COMMAND_LINE"
"""The ``variable_source`` values for built-in defaults, runtime changes and command-line options."""


@dataclass(frozen=True)
class MemberSettings:
    """The settings of one member.

    Attributes:
        settings: Global variables by name.
        persisted: Values in mysqld-auto.cnf by name. They override all option files.
        sources: The ``variable_source`` of each variable that is to be set to DEFAULT.
    """

    pod: str
    settings: Mapping[str, str]
    persisted: Mapping[str, str] = field(default_factory=dict)
    sources: Mapping[str, str] = field(default_factory=dict)

    def has(self, one: Setting) -> bool:
        """Return whether the member has a setting now and will still have it after a restart."""
        if one.is_default:
            return one.name not in self.persisted and self.runs_with(one)
        persisted = self.persisted.get(one.name)
        if persisted is None and one.is_only_persisted:
            return False
        is_kept = persisted is None or has_value(one.name, one.written, {**self.settings, one.name: persisted})
        return is_kept and self.runs_with(one)

    def runs_with(self, one: Setting) -> bool:
        """Return whether a setting is currently in effect on the member.

        If the setting requests DEFAULT, the variable's source must be COMPILED. A variable that was set to DEFAULT at
        run time has a different source, and does not match.
        """
        if one.is_default:
            return self.sources.get(one.name) == COMPILED
        return one.name in self.settings and has_value(one.name, one.written, self.settings)

    def accepted(self, one: Setting) -> bool:
        """Return whether a setting that was just applied, at run time or by a restart, has taken effect."""
        is_default_again = one.is_default and one.name not in self.persisted and self.sources.get(one.name) == DYNAMIC
        return is_default_again or self.has(one)


@dataclass(frozen=True)
class ConfigPlan:
    """The planned changes of set-config.

    Attributes:
        dynamic: Maps the name of each variable to whether it can be set at run time.
        states: The current settings of every member.
        before: The stored configuration before the change.
        after: The configuration to store.
        dropped: Settings to remove from the ConfigMap because they are not in spec.mycnf.
    """

    requested: tuple[Setting, ...]
    dynamic: Mapping[str, bool]
    states: tuple[MemberSettings, ...]
    before: StoredConfig
    after: StoredConfig
    dropped: tuple[str, ...] = ()

    @property
    def missing(self) -> dict[str, list[Setting]]:
        """The requested settings that are not yet applied, by pod name. Members that need no change are omitted."""
        by_pod = {state.pod: [setting for setting in self.requested if not state.has(setting)] for state in self.states}
        return {pod: settings for pod, settings in by_pod.items() if settings}

    @property
    def restarts(self) -> list[str]:
        """The pods that must restart to apply a static setting."""
        static = [setting for setting in self.requested if not self.dynamic[setting.name]]
        return [state.pod for state in self.states if not all(state.runs_with(setting) for setting in static)]

    @property
    def static(self) -> set[str]:
        """Names of the settings that need a restart to take effect."""
        return {name for name, dynamic in self.dynamic.items() if not dynamic}

    @property
    def is_done(self) -> bool:
        """Whether the members and the stored configuration already match the request."""
        return not self.missing and self.before == self.after

    @property
    def changed_names(self) -> list[str]:
        """Names of the settings that change, either on a member or in the stored configuration."""
        on_members = {setting.name for settings in self.missing.values() for setting in settings}
        return sorted({*on_members, *stored_changes(self.before, self.after)})

    def scope(self) -> list[str]:
        """Return what an approval covers."""
        stored = [f"store {name}={value}" for name, value in stored_changes(self.before, self.after).items()]
        applied = [f"set {each.name}={each.written} on {pod}" for pod in self.missing for each in self.missing[pod]]
        return [*stored, *applied, *restart_scope(self.restarts, len(self.states))]

    def table(self) -> str:
        """Format the current and requested values, and when they take effect, as a table of at most `WIDTH` columns."""
        rows: list[Sequence[str]] = [HEAD]
        for setting in self.requested:
            rows += self._rows(setting)
        rows += [
            (name, "", "ConfigMap", settings_of(self.before.config_map)[name], NOTHING, "") for name in self.dropped
        ]
        return "\n".join(columns(rows))

    def _rows(self, setting: Setting) -> list[tuple[str, ...]]:
        dynamic = self.dynamic[setting.name]
        groups: dict[tuple[str, str], list[str]] = {}
        for state in self.states:
            shown = state.settings.get(setting.name, NOTHING)
            persisted = state.persisted.get(setting.name)
            if persisted is not None and not same_value(persisted, shown):
                shown += f" ({persisted} persisted)"
            needs_restart = not dynamic and not state.runs_with(setting)
            effect = "no change" if state.has(setting) else "restart" if needs_restart else "at once"
            groups.setdefault((shown, effect), []).append(state.pod)
        for location, text in (("spec.mycnf", self.before.mycnf or ""), ("ConfigMap", self.before.config_map)):
            stored = settings_of(text).get(setting.name)
            is_done = (
                stored is not None and same_value(stored, setting.written) if setting.is_stored else stored is None
            )
            effect = "no change" if is_done else "new pods" if location == "ConfigMap" else "stored"
            groups.setdefault((NOTHING if stored is None else stored, effect), []).append(location)
        cells = [(", ".join(locations), now, setting.written, effect) for (now, effect), locations in groups.items()]
        kind = "dynamic" if dynamic else "static"
        return [(setting.name if not n else "", kind if not n else "", *row) for n, row in enumerate(cells)]


def stored_changes(before: StoredConfig, after: StoredConfig) -> dict[str, str]:
    """Return the new value of each setting that changes in spec.mycnf or the ConfigMap."""
    changes: dict[str, str] = {}
    for texts in ((before.mycnf, after.mycnf), (before.config_map, after.config_map)):
        old, new = (settings_of(text or "") for text in texts)
        changes |= {name: new.get(name, "DEFAULT") for name in old | new if old.get(name) != new.get(name)}
    return changes


def config_with_settings(files: StoredConfig, requested: Sequence[Setting]) -> StoredConfig:
    """Return the stored configuration with the requested settings applied."""
    values = {setting.name: setting.written for setting in requested if setting.is_stored}
    removed = [setting.name for setting in requested if not setting.is_stored]
    mycnf = _merged(files.mycnf or "", values, removed) if values or files.mycnf else files.mycnf
    return StoredConfig(mycnf, _merged(files.config_map, values, removed))


def config_as_in_spec(files: StoredConfig) -> tuple[StoredConfig, tuple[str, ...]]:
    """Return the stored configuration with the ConfigMap reset to spec.mycnf, and the names of the removed settings."""
    spec, file = settings_of(files.mycnf or ""), settings_of(files.config_map)
    dropped = tuple(name for name in file if name not in spec)
    # Keep the `loose_` prefixes in spec.mycnf, because an unknown option without that prefix stops mysqld.
    return StoredConfig(
        files.mycnf, _merged(files.config_map, spec, dropped, loose_settings(files.mycnf or ""))
    ), dropped


def _merged(text: str, values: Mapping[str, str], removed: Sequence[str] = (), loose: Collection[str] = ()) -> str:
    """Apply settings to an option file. The text is unchanged if it already has equivalent values."""
    current = settings_of(text)
    missing = {
        name: value for name, value in values.items() if name not in current or not same_value(current[name], value)
    }
    removed = [name for name in removed if name in current]
    return merge_settings(text, missing, removed, loose) if missing or removed else text


def columns(rows: Sequence[Sequence[str]], width: int = WIDTH) -> list[str]:
    """Format rows as aligned columns, wrapping cells so that no line is longer than `width`.

    The first cell is never wrapped, because users search for and copy that name. If it is wider than its column, it
    gets its own line.
    """
    widths = [max(len(row[n]) for row in rows) for n in range(len(rows[0]))]
    while sum(widths) + 2 * (len(widths) - 1) > width and max(widths) > NARROWEST:
        widths[widths.index(max(widths))] -= 1
    lines = []
    for first, *others in rows:
        if len(first) > widths[0]:
            lines.append(first)
            first = ""
        cells = [[first], *(_cell(text, size) for text, size in zip(others, widths[1:], strict=True))]
        for n in range(max(map(len, cells))):
            parts = [(cell[n] if n < len(cell) else "").ljust(size) for cell, size in zip(cells, widths, strict=True)]
            lines.append("  ".join(parts).rstrip())
    return lines


def _cell(text: str, width: int) -> list[str]:
    return textwrap.wrap(text, width, break_on_hyphens=False) or [""]
