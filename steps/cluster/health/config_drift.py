"""Checks that compare the members' settings with each other, with the ConfigMap and with spec.mycnf."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence

from steps.clients.mysql.option_file import has_value, same_value, settings_of
from steps.cluster.health.finding import OK, WARNING, Finding, first
from steps.cluster.health.servers import answering
from steps.cluster.state.facts.values import Server
from steps.core.advice import Risk
from steps.core.submission import submit

MEND = "run set-config to apply spec.mycnf, or add settings=NAME=VALUE to apply a new value everywhere"

PER_MEMBER = re.compile(
    r"(.*_)?(port|socket|pid_file|bind_address|dir|datadir|basedir|tmpdir|file|path|basename|index|directories)"
    r"|server_(id|uuid)|hostname|report_.*|gtid_(executed|purged|owned)|(super_)?read_only|offline_mode"
    # MySQL Shell persists this in a ClusterSet, so it is ON only on members that have restarted since they joined.
    r"|skip_(replica|slave)_start"
    r"|version.*|build_id|innodb_version|log_error|log_bin|relay_log|ssl_.*|admin_.*|secure_.*|timestamp"
    r"|auto_increment_(offset|increment)|group_replication_(local_address|group_seeds|member_weight|bootstrap_group)"
)
"""Variables that may differ between members: identity, paths and current state. Versions are checked separately."""

_AUTOSIZED = re.compile(
    r"back_log|host_cache_size|thread_cache_size"
    r"|performance_schema_(events_\w+_history(_long)?|digests|session_connect_attrs)_size"
)
"""Variables that a server derives from `max_connections` at startup (see also ``pfs_autosize.cc``).

They are not compared between members, because a member that started before `max_connections` was changed has different
values. If one of these variables is set explicitly in the configuration, each member's value is still compared with the
configured value.
"""


def may_differ(variable: str) -> bool:
    """Return whether it is normal for the members to have different values of a variable."""
    return bool(_AUTOSIZED.fullmatch(variable) or PER_MEMBER.fullmatch(variable))


def judge_members_settings(servers: Sequence[Server], spec: str = "") -> list[Finding]:
    """Compare the members' settings with each other. `spec` is ``spec.mycnf`` of the InnoDBCluster."""
    responding = answering(servers)
    if len(responding) < 2:
        return []
    names = set.intersection(*(set(server.settings) for server in responding))
    differences = []
    unstored = []
    for name in sorted(variable for variable in names if not may_differ(variable)):
        values = {server.pod: server.settings[name] for server in responding}
        if len(set(values.values())) > 1:
            differences.append(f"{name}: {_describe_values(values)}")
            if name not in settings_of(spec):
                unstored.append(name)
    if not differences:
        return [Finding("settings", OK, f"identical on {len(responding)} members ({len(names)} variables)")]
    return [
        Finding(
            "settings",
            WARNING,
            f"members differ: {'; '.join(differences[:5])}"
            + (f"; and {len(differences) - 5} more" if len(differences) > 5 else ""),
            "the cluster may behave differently after the next failover",
            _reset_advice(unstored) if unstored else MEND,
        )
    ]


def _reset_advice(names: Sequence[str]) -> str:
    settings = "; ".join(f"{name}=DEFAULT" for name in names)
    return f"run set-config with settings='{settings}', or with the value that all members should have"


def _describe_values(values: Mapping[str, str]) -> str:
    """Describe which members differ from the majority, as in ``demo-1 has 200, the others 151``."""
    ((usual, count), *_) = Counter(values.values()).most_common()
    exceptions = [f"{pod} has {value!r}" for pod, value in values.items() if value != usual]
    if count == 1:
        return ", ".join(f"{pod} has {value!r}" for pod, value in values.items())
    return f"{', '.join(exceptions)}, the others {usual!r}"


def judge_wanted_settings(servers: Sequence[Server], spec: str, file: str | None) -> list[Finding]:
    """Compare the members' settings with the stored configuration.

    Args:
        spec: ``spec.mycnf`` of the InnoDBCluster.
        file: The copy of ``spec.mycnf`` in the cluster's ConfigMap, or None if it could not be read.
    """
    in_spec = settings_of(spec)
    in_config_map = in_spec if file is None else settings_of(file)
    names = sorted({*in_spec, *in_config_map})
    differences = [
        f"{name}: spec.mycnf has {_format_value(in_spec.get(name))}, "
        f"the ConfigMap has {_format_value(in_config_map.get(name))}"
        for name in names
        if not same_value(in_spec.get(name, ""), in_config_map.get(name, ""))
    ]
    findings = []
    if differences:
        impact = "the operator ignores changes to spec.mycnf, so servers start with the values in the ConfigMap"
        findings.append(Finding("configuration", WARNING, first(differences), impact, MEND))
    deviations = [
        f"{server.pod} runs with {name}={server.settings[name]}, not {value}"
        for server in answering(servers)
        for name, value in sorted(in_config_map.items())
        if name in server.settings and not has_value(name, value, server.settings)
    ]
    if deviations:
        impact = "the configured value is not in effect, and the current value may be lost at the next restart"
        findings.append(Finding("configuration", WARNING, first(deviations), impact, f"{MEND}; or run rolling-restart"))
    if names and not findings and answering(servers):
        findings.append(
            Finding("configuration", OK, f"all {len(names)} configured settings are in effect on every member")
        )
    return findings


def _format_value(value: str | None) -> str:
    return "no value" if value is None else value


def judge_pending_settings(servers: Sequence[Server]) -> list[Finding]:
    """Warn about persisted values that take effect only after a restart."""
    pending = [
        f"{server.pod}: {name}={value} (now {server.settings[name]})"
        for server in answering(servers)
        for name, value in sorted(server.persisted.items())
        if name in server.settings and not PER_MEMBER.fullmatch(name) and not same_value(value, server.settings[name])
    ]
    if not pending:
        return []
    impact = "the new value takes effect whenever that server next restarts"
    target = {"cluster": servers[0].pod.rpartition("-")[0], "allow_outage": len(servers) < 3 or None}
    restart = submit("rolling-restart", "Persisted settings wait for a restart.", Risk.DOWNTIME, **target)
    return [Finding("pending settings", WARNING, first(pending), impact, advice=[restart])]


def judge_components(servers: Sequence[Server]) -> list[Finding]:
    responding = answering(servers)
    differences = [
        f"{urn} is missing on {first(lacking)}"
        for urn in sorted({urn for server in responding for urn in server.components})
        if (lacking := [server.pod for server in responding if urn not in server.components])
    ]
    if not differences:
        return []
    impact = "statements that use it fail there, which includes all clients after a failover to such a member"
    action = "make each of those members the primary with switch-primary, and install the component on it"
    return [Finding("components", WARNING, "; ".join(differences), impact, action)]
