"""Pure functions that build the InnoDBCluster for deploy-cluster and compare an existing one with a request."""

import re
import secrets
import zlib
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.mysql.option_file import canonical_text, settings_of
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.config.settings_text import EXAMPLE, parse_settings
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL, DRILLS_LABEL, ENVIRONMENT_LABEL, ZONE_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.releases import release_of
from steps.cluster.model.resource import API_VERSION, KIND, Cluster
from steps.core.errors import BadParameters
from steps.core.parameters import Text

KEEP = "keep"
"""Value of a deploy-cluster option that leaves the corresponding label of an existing cluster unchanged."""
PRODUCTION_PROFILE = "production"
DEFAULT_LABELS = {ENVIRONMENT_LABEL: "test", DRILLS_LABEL: "forbidden"}

SETTINGS = Text(
    "a list of server settings", "A-Za-z0-9_=.,:;/*+# -", 2000, first="A-Za-z#", form="settings", example=EXAMPLE
)
QUANTITY = Text("a size", "0-9A-Za-z.", 16, first="1-9", last="0-9A-Za-z", form="size")
VERSION = Text("a version", "0-9.", 20, first="0-9", last="0-9", form="version")


@dataclass(frozen=True)
class ClusterRequest:
    """The cluster configuration requested from deploy-cluster.

    Attributes:
        version: MySQL version. If it is empty, `plan_cluster` chooses one.
        mycnf: Server settings as ``name=value`` pairs separated by semicolons.
        storage: Size of each server's volume.
        environment: "test", "production" or "keep".
        drills: "allowed", "forbidden" or "keep".
        backups: "on", "off" or "keep".
        binlogs: "on", "off" or "keep".
        join_guard: "on", "off" or "keep".
        profile: Names of profiles, separated by commas. Only `build_cluster` applies it and the three fields before it.
        ttl: Time to live. Empty for a permanent cluster.
        is_storage_given: Whether the user has set `storage`, possibly to the default size. Likewise for the counts.
    """

    servers: int
    routers: int
    version: str = ""
    mycnf: str = ""
    storage: str = "5Gi"
    environment: str = KEEP
    drills: str = KEEP
    backups: str = KEEP
    binlogs: str = KEEP
    join_guard: str = KEEP
    cpu: str = ""
    memory: str = ""
    storage_class: str = ""
    profile: str = ""
    ttl: str = ""
    is_storage_given: bool = False
    is_servers_given: bool = False
    is_routers_given: bool = False

    @property
    def overrides_servers(self) -> bool:
        """Whether `servers` takes precedence over the count in a copied spec."""
        return self.is_servers_given or self.servers != DEFAULT_REQUEST.servers

    @property
    def overrides_routers(self) -> bool:
        return self.is_routers_given or self.routers != DEFAULT_REQUEST.routers

    @property
    def overrides_storage(self) -> bool:
        """Whether `storage` takes precedence over the size in a profile, a copied spec or existing claims."""
        return self.is_storage_given or self.storage != DEFAULT_REQUEST.storage

    @property
    def labels(self) -> dict[str, str]:
        """The labels to set on the InnoDBCluster. Options with the value "keep" set no label."""
        pairs = {
            ENVIRONMENT_LABEL: self.environment,
            DRILLS_LABEL: self.drills,
            BACKUPS_LABEL: self.backups,
            BINLOGS_LABEL: self.binlogs,
            JOIN_GUARD: self.join_guard,
        }
        return {key: value for key, value in pairs.items() if value != KEEP}

    @property
    def creation_labels(self) -> dict[str, str]:
        """The labels to set on a new InnoDBCluster. The profile `production` implies that environment."""
        implied = {ENVIRONMENT_LABEL: PRODUCTION_PROFILE} if PRODUCTION_PROFILE in self.profile.split(",") else {}
        return implied | self.labels


DEFAULT_REQUEST = ClusterRequest(servers=3, routers=2)
"""The defaults for a new cluster."""


def secret_name(cluster: str) -> str:
    """Return the name of the Secret that holds the administrator's password."""
    return f"{cluster}-root"


RESERVED_VARIABLES = re.compile(
    r"(.*_)?(file|dir|datadir|basedir|socket|path|directory|directories)|(?!max_user_connections$).*(plugin|keyring|component|user|bind_address|init_connect|init_replica).*"
    r"|skip_(grant_tables|networking)|secure_.*|server_id|port|report_.*|gtid_mode|enforce_gtid_consistency|log_error"
)
"""Variables that users may not set. They control access to the server or its files, or the operator manages them."""


def my_cnf(settings: str) -> str:
    """Convert settings (``name=value; name=value``) to the text of a my.cnf, which is empty if there are none.

    Raises:
        BadParameters: A setting is malformed or reserved.
    """
    lines = []
    for line in parse_settings(settings, "mycnf"):
        # Treat the deprecated "slave" names like their "replica" aliases.
        variable = line.name.replace("slave", "replica")
        if RESERVED_VARIABLES.fullmatch(variable) or RESERVED_VARIABLES.fullmatch(variable.rpartition(".")[2]):
            raise BadParameters(
                f"mycnf: {line.name} cannot be set here, because it controls access to the server or to files, or is "
                "managed by the operator. Remove it."
            )
        if line.value is None:
            name = line.raw.strip()
            raise BadParameters(
                f"mycnf: {name} has no value. Write {name}=VALUE. Boolean options also need a value here, as in "
                "skip-name-resolve=ON: no server exists yet to check which options are boolean, and any other option "
                "without a value prevents startup."
            )
        # Omit options set to DEFAULT, except `optimizer_switch`, which accepts DEFAULT as a value in an option file.
        if line.value.upper() != "DEFAULT" or line.name == "optimizer_switch":
            lines.append(canonical_text(line))
    return "\n".join(["[mysqld]", *lines, ""]) if lines else ""


def root_secret(cluster: str, password: str, name: str = "") -> Object:
    """Return the Secret from which the operator reads the administrator's credentials."""
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name or secret_name(cluster), "labels": {"app.kubernetes.io/part-of": "tiphys"}},
        "type": "Opaque",
        "stringData": {"rootUser": "root", "rootHost": "%", "rootPassword": password},
    }


def new_cluster(cluster: str, request: ClusterRequest) -> Cluster:
    """Return the InnoDBCluster to create. By default, it is a test cluster without drills or schedules."""
    labels = DEFAULT_LABELS | request.creation_labels
    spec: dict[str, Any] = {
        "secretName": secret_name(cluster),
        "tlsUseSelfSigned": True,
        "instances": request.servers,
        "router": {"instances": request.routers, "podSpec": _anti_affinity(cluster, "mysqlrouter")},
        "podSpec": _anti_affinity(cluster, "mysqld"),
        "datadirVolumeClaimTemplate": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": request.storage}},
        },
    }
    if request.version:
        spec["version"] = release_of(request.version)
    if request.mycnf:
        spec["mycnf"] = my_cnf(request.mycnf)
    return Cluster(apiVersion=API_VERSION, kind=KIND, metadata={"name": cluster, "labels": labels}, spec=spec)


def base_server_id(namespace: str, cluster: str) -> int:
    """Return the server_id of a new cluster's first pod. Clusters can replicate from each other only if those differ.

    It depends only on the names, so a cluster that is deployed again on its volumes keeps its IDs. It is above the
    operator's default of 1000, leaves room for 100 pods, and fits in a signed 32-bit integer.
    """
    return 10_000 + 100 * (zlib.crc32(f"{namespace}/{cluster}".encode()) % 20_000_000)


def drills_of(cluster: Cluster) -> str:
    """Return "allowed" if the cluster is labelled as allowing drills, and "forbidden" otherwise."""
    allowed = cluster.labels.get(DRILLS_LABEL) == "allowed"
    return "allowed" if allowed else "forbidden"


def _anti_affinity(cluster: str, component: str) -> dict[str, Any]:
    """Return a pod spec that spreads a cluster's pods across nodes and zones if possible."""

    def term(key: str) -> dict[str, Any]:
        return {"labelSelector": {"matchLabels": {CLUSTER_LABEL: cluster, "component": component}}, "topologyKey": key}

    preferred = [{"weight": 100, "podAffinityTerm": term(key)} for key in ("kubernetes.io/hostname", ZONE_LABEL)]
    return {"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}}


@dataclass(frozen=True)
class Difference:
    """The differences between an existing cluster and a request.

    Attributes:
        patch: Merge patch that applies the request. Empty if no change is needed.
        refusals: Changes that deploy-cluster refuses, each naming the runbook to use instead.
        notes: Differences that are ignored.
    """

    patch: dict[str, Any]
    refusals: list[str]
    notes: list[str]


def compare(cluster: Cluster, request: ClusterRequest) -> Difference:
    """Compare an existing InnoDBCluster with a request. Servers and Routers can be added but not removed."""
    name, spec = cluster.name, cluster["spec"]
    patch: dict[str, Any] = {}
    refusals, notes = [], []
    servers = int(spec.get("instances", 1))
    routers = int((spec.get("router") or {}).get("instances", 0))
    for what, current, requested in (("servers", servers, request.servers), ("routers", routers, request.routers)):
        if requested < current:
            refusals.append(
                f"{name} has {current} {what}, but {requested} were requested, and deploy-cluster never removes any. "
                f"Request {current}, or run scale-cluster with {what}={requested}"
            )
    if request.servers > servers:
        patch.setdefault("spec", {})["instances"] = request.servers
    if request.routers > routers:
        patch.setdefault("spec", {})["router"] = {"instances": request.routers}
    if request.version and not f"{spec.get('version')}.".startswith(f"{request.version}."):
        refusals.append(
            f"{name} runs version {spec.get('version') or '(operator default)'}, but {request.version} was "
            "requested. Omit version here, and run upgrade-cluster to change it"
        )
    if not has_settings(cluster, request.mycnf):
        refusals.append(
            f"{name} was created with different server settings, and the operator ignores changes to spec.mycnf. "
            "Omit mycnf here, and run set-config with settings=..."
        )
    template = spec.get("datadirVolumeClaimTemplate") or {}
    storage = ((template.get("resources") or {}).get("requests") or {}).get("storage")
    if storage and storage != request.storage:
        notes.append(f"volumes stay at {storage}, because the operator does not resize them")
    labels = cluster.labels
    changed = {key: value for key, value in request.labels.items() if labels.get(key) != value}
    if changed:
        patch["metadata"] = {"labels": changed}
    return Difference(patch, refusals, notes)


def has_settings(cluster: Cluster, settings: str) -> bool:
    """Return whether a cluster's spec has the settings of a `mycnf` parameter. It may also have derived ones."""
    return not settings or settings_of(my_cnf(settings)).items() <= settings_of(cluster.mycnf).items()


def even_count_warning(servers: int) -> str:
    """Return a warning if the server count is 1 or even, and an empty string otherwise."""
    if servers == 2:
        return (
            "2 servers tolerate no failure: if one fails, the other loses quorum and rejects writes; 3 servers "
            "tolerate one failure"
        )
    if servers % 2 == 0:
        return (
            f"{servers} servers tolerate no more failures than {servers - 1} servers ({(servers - 1) // 2}); an odd "
            "number is cheaper and equally safe"
        )
    if servers == 1:
        return "one server has no redundancy, so every failure is an outage"
    return ""


def claim_name(cluster: str, ordinal: int) -> str:
    return f"datadir-{cluster}-{ordinal}"


def pod_name(cluster: str, ordinal: int) -> str:
    """Return the name of the server pod with the given StatefulSet ordinal."""
    return f"{cluster}-{ordinal}"


def new_password() -> str:
    """Return a password with 190 bits of entropy that satisfies every policy of validate_password.

    The prefix supplies the required character classes. The random characters come in groups of three, because the
    STRONG policy rejects a dictionary word of four or more characters. The first 32 characters have 126 bits.
    """
    random = secrets.token_urlsafe(24)
    return "-".join(["Ti7", *(random[start : start + 3] for start in range(0, len(random), 3))])
