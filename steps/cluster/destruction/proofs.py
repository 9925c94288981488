"""The proofs that need only Kubernetes or the connection of their target."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.deletion_record import read_record
from steps.cluster.destruction.gate import Proof, Schemas, Tables, Target, Volumes
from steps.cluster.locks import journal
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import MASKED_ANNOTATION, SCRATCH_LABEL
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.expiry import expiry_of
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import secret_name
from steps.core.blocker import Refusal
from steps.core.text import join_names


@dataclass(frozen=True)
class AlwaysTemporary(Proof[Volumes]):
    """The cluster has been temporary since its creation. Once it is gone, the record on its claims says so."""

    cluster: ClusterHandle

    def objections(self, target: Volumes) -> Iterator[Refusal]:
        name = self.cluster.name
        resource = self.cluster.find()
        declared = with_declared(self.cluster.kube, resource or Cluster(metadata={"name": name}), strict=True)
        if is_production(declared.labels):
            yield f"{name} is a production or protected cluster"
        elif resource and expiry_of(declared) is None:
            yield f"{name} is not temporary"
        elif resource is None and not ((record := read_record(self.cluster)) and record.was_temporary):
            yield f"nothing records that {name} was temporary"


@dataclass(frozen=True)
class Masked(Proof[Schemas]):
    """The tables are in a masked cluster, which has never held an original."""

    cluster: ClusterHandle

    def objections(self, target: Schemas) -> Iterator[Refusal]:
        declared = with_declared(self.cluster.kube, self.cluster.read(), strict=True)
        if MASKED_ANNOTATION not in declared.annotations:
            yield f"{self.cluster} is not masked"
        if is_production(declared.labels):
            yield f"{self.cluster} is a production or protected cluster"


@dataclass(frozen=True)
class OwnScratchCluster(Proof[Volumes]):
    """The cluster is a run's scratch cluster. Its root Secret and the run's journal entry outlive its own label.

    Attributes:
        deleted: The InnoDBCluster, if the caller has just deleted it.
    """

    cluster: ClusterHandle
    workflow: str
    deleted: Cluster | None

    def objections(self, target: Volumes) -> Iterator[Refusal]:
        if not self._is_recorded():
            yield f"nothing records that {self.cluster} is the scratch cluster of {self.workflow}"

    def _is_recorded(self) -> bool:
        kube = self.cluster.kube
        labelled = self.cluster.find() or self.deleted or kube.find("secrets", secret_name(self.cluster.name))
        if labelled:
            return Meta(labelled).labels.get(SCRATCH_LABEL) == self.workflow
        return journal.find(kube, self.workflow) is not None


@dataclass(frozen=True)
class OwnTables(Proof[Tables | Schemas]):
    """Tiphys has recorded each table as one of its own. `is_recorded` looks a table up in that record."""

    is_recorded: Callable[[Name], bool]

    def objections(self, target: Tables | Schemas) -> Iterator[Refusal]:
        if others := [str(table) for table in target.tables() if not self.is_recorded(table)]:
            yield f"Tiphys has no record that it created {join_names(others)}. Move or drop that yourself"


@dataclass(frozen=True)
class AcceptedLoss(Proof[Target]):
    """A person has told this run to accept each loss.

    Attributes:
        losses: Describes each loss, by the parameter that accepts it, such as `accept=divergence`.
        given: Those of the parameters that the run has.
    """

    losses: Mapping[str, str]
    given: Collection[str]

    def objections(self, target: Target) -> Iterator[Refusal]:
        if not self.losses:
            yield "no loss was named"
        for parameter, loss in self.losses.items():
            if parameter not in self.given:
                yield f"{loss}, which needs {parameter}"
