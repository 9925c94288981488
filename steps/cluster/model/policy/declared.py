"""Combines an InnoDBCluster's own labels and annotations with those in the ConfigMap tiphys-clusters.

Code that reads an opt-in label or a parameter annotation must get the cluster from this module. The result is only for
reading, and must not be written back.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import NOT_TEXT, BinaryKeys, config_map_data
from steps.clients.kube.errors import Forbidden
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.declaration import DRILLS, PROTECTED, Declaration, parse_declaration, standard_value
from steps.cluster.model.policy.own_keys import effective_labels
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused

CONFIG_MAP = "tiphys-clusters"


@dataclass(frozen=True)
class Declarations:
    """The declared clusters of a namespace.

    Attributes:
        entries: Declarations by cluster name.
        error: Reason why the ConfigMap could not be read, or empty. A ConfigMap that does not exist is not an error.
    """

    entries: Mapping[str, Declaration] = field(default_factory=dict)
    error: str = ""

    @classmethod
    def parse(cls, data: Mapping[str, str] | None) -> Declarations:
        return cls({name: parse_declaration(text) for name, text in sorted((data or {}).items())})

    @classmethod
    def of(cls, config_map: Object | None) -> Declarations:
        """Parse the ConfigMap. An entry that is not text protects its cluster, and does not affect the others."""
        try:
            return cls.parse(config_map_data(config_map))
        except BinaryKeys as error:
            unreadable = Declaration(labels={PROTECTED: "on"}, problems=[NOT_TEXT])
            return cls({**cls.parse(error.readable).entries, **dict.fromkeys(error.keys, unreadable)})

    def apply(self, cluster: Cluster) -> Cluster:
        """Return a cluster with standard spellings in its labels, and with its declared labels and annotations added.

        If the InnoDBCluster and its declaration set the same key, the InnoDBCluster's value takes precedence. As an
        exception, a declared label that forbids drills or marks the cluster as production or protected always applies.
        """
        meta, own = cluster["metadata"], effective_labels(Cluster(cluster))
        if meta["name"] not in self.entries and own == (meta.get("labels") or {}):
            return cluster
        entry = self.entries.get(meta["name"], Declaration())
        safer = {key: value for key, value in entry.labels.items() if _is_safer(key, value)}
        labels = {**entry.labels, **own, **safer}
        annotations = {**entry.annotations, **(meta.get("annotations") or {})}
        return Cluster({**cluster, "metadata": {**meta, "labels": labels, "annotations": annotations}})

    def problem(self, name: str) -> str:
        """Describe any problem with a cluster's entry in the ConfigMap tiphys-clusters, or return an empty string."""
        if self.error:
            return f"ConfigMap {CONFIG_MAP} cannot be read: {self.error.rstrip('.')}"
        if (entry := self.entries.get(name)) and entry.problems:
            return f"the entry {name} in ConfigMap {CONFIG_MAP} must be corrected: {'; '.join(entry.problems)}"
        return ""

    def drill_refusal(self, name: str) -> str:
        """Return a refusal if the ConfigMap tiphys-clusters forbids drills on a cluster, or else an empty string.

        Drills are also refused if the cluster's entry is unreadable or invalid.
        """
        if problem := self.problem(name):
            return f"it is unknown whether {name} allows drills or needs approval, because {problem}"
        if (entry := self.entries.get(name)) and entry.labels.get(DRILLS) == "forbidden":
            return f"ConfigMap {CONFIG_MAP} forbids drills on {name}: set {DRILLS} to allowed there"
        return ""

    def may_protect(self, cluster: Cluster) -> bool:
        """Return whether a cluster is protected. Also return True if the ConfigMap tiphys-clusters is unreadable."""
        return bool(self.error) or is_protected(self.apply(cluster)["metadata"].get("labels"))

    def missing(self, clusters: Iterable[Cluster]) -> list[str]:
        """Return the names of the clusters that are declared in the ConfigMap tiphys-clusters but do not exist.

        `clusters` must contain every InnoDBCluster in the namespace.
        """
        existing = {cluster.name for cluster in clusters}
        return [name for name, entry in self.entries.items() if name not in existing and not entry.is_of_another_site]

    def conflicts(self, cluster: Cluster) -> list[str]:
        """Describe each label or annotation whose value on the InnoDBCluster differs from the declared value."""
        meta, effective = cluster["metadata"], self.apply(cluster)["metadata"]
        entry = self.entries.get(meta["name"], Declaration())
        return [
            f"{key} is {own!r} on the cluster and {value!r} in ConfigMap {CONFIG_MAP}, and "
            f"{effective[section][key]!r} applies"
            for section, declared in (("labels", entry.labels), ("annotations", entry.annotations))
            for key, value in declared.items()
            if (own := (meta.get(section) or {}).get(key, value)) != value
            and not (section == "labels" and standard_value(key, own) == value)
        ]


def _is_safer(key: str, value: str) -> bool:
    return (key, value) == (DRILLS, "forbidden") or is_production({key: value})


def read_declarations(kube: Kube) -> Declarations:
    """Read the ConfigMap tiphys-clusters. If access is denied, set the result's `error` instead of raising."""
    try:
        config_map = kube.find("configmaps", CONFIG_MAP)
    except Forbidden as error:
        return Declarations(error=str(error))
    return Declarations.of(config_map)


def with_declared(kube: Kube, cluster: Cluster, *, strict: bool = False) -> Cluster:
    """Return a cluster with its declared labels and annotations.

    Args:
        strict: Raise `Refused` if the declaration is invalid or unreadable. Use this if overlooking a declared value
            could cause data loss.
    """
    declarations = read_declarations(kube)
    if strict and (problem := declarations.problem(cluster.name)):
        raise Refused.because([problem])
    return declarations.apply(cluster)


def may_be_on(kube: Kube, cluster: Cluster, label: str) -> bool:
    """Return whether a cluster's opt-in label is "on". Also return True if its value cannot be determined.

    If the InnoDBCluster lacks the label, it is looked up in the ConfigMap tiphys-clusters. The value is unknown if
    the cluster's entry there is invalid or unreadable.
    """
    meta = cluster["metadata"]
    if (value := effective_labels(Cluster(cluster)).get(label)) is None:
        declarations = read_declarations(kube)
        value = declarations.entries.get(meta["name"], Declaration()).labels.get(label)
        if value is None:
            return bool(declarations.problem(meta["name"]))
    return bool(value == "on")
