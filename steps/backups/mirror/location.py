"""The location of a run's backups: the installation's bucket, a mirror that it has pulled, or another bucket."""

import hashlib
from dataclasses import dataclass

from steps.backups.catalog.model import Backup
from steps.backups.mirror import record
from steps.clients.kube.installation import installation_id, may_be_same
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.other_buckets import address_of, open_other, settings_in, subfolder
from steps.clients.s3.settings import SECRET, Settings
from steps.core.declare import option, option_field
from steps.core.errors import BadParameters
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
lazy from steps.clients.kube.errors import NotFound
lazy from steps.cluster.model import client

_from_bucket = option(
    "--from-bucket",
    type=OBJECT_NAME,
    default=None,
    help="Secret with the keys of tiphys-s3 for another bucket that has the backup. That bucket is only read.",
)
_from_namespace = option(
    "--from-namespace",
    type=NAMESPACE_NAME,
    default=None,
    help="Namespace of the cluster that was backed up. Without from-bucket, this selects the mirror that was pulled "
    "from that namespace, if there is one.",
)
PARAMETERS = ("from-bucket", "from-namespace")


@dataclass(frozen=True)
class Location:
    """The values of `from-bucket` and `from-namespace`, for a run or a command in the namespace `home`."""

    home: str
    from_bucket: str | None = None
    from_namespace: str | None = None

    @property
    def namespace(self) -> str:
        """The namespace of the cluster that was backed up."""
        return self.from_namespace or self.home

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters that select this location. The usual one needs none."""
        values = zip(PARAMETERS, (self.from_bucket, self.from_namespace), strict=True)
        return {name: value for name, value in values if value}

    def is_of_another_site(self, backup: Backup) -> bool:
        """Return whether a local cluster that has the name of the backup's cluster is unrelated to it."""
        return bool(self.parameters) and not (
            backup.namespace == self.home and may_be_same(backup.owner, installation_id())
        )

    def open(self, connections: int = 32) -> Bucket:
        if self.from_bucket:
            return open_other(read_settings(self.home, self.from_bucket), connections=connections)
        return self.within(Bucket.from_environment(connections=connections))

    def within(self, own: Bucket) -> Bucket:
        """Return the part of the installation's bucket that has the backups."""
        if not self.from_namespace:
            return own
        mirror = pulled_mirror(own, self.from_namespace)
        return mirror if mirror.folders(f"{record.FOLDER}/") else own

    def verdict_store(self, own: Bucket, backups: Bucket) -> Bucket:
        """Return where the verifications of `backups`, which `open` has returned, are recorded."""
        # Beside another namespace's own backups, a verdict would change what its pruning keeps.
        is_of_neighbor = self.namespace != self.home and backups.prefix == own.prefix
        return pending_verdicts(own, backups) if self.from_bucket or is_of_neighbor else backups


@dataclass(frozen=True, kw_only=True)
class LocationOptions:
    from_bucket: str | None = option_field(_from_bucket)
    from_namespace: str | None = option_field(_from_namespace)

    def location(self, home: str) -> Location:
        return Location(home, self.from_bucket, self.from_namespace)


def pulled_mirror(own: Bucket, namespace: str) -> Bucket:
    """Return the folder of the mirrors from a namespace. A local cluster may have the same names, also of backups."""
    return subfolder(own, f"mirrors/{namespace}")


def pending_verdicts(own: Bucket, other: Bucket) -> Bucket:
    """Return the folder for the verifications of another bucket's backups. A mirror that pushes there moves them."""
    name = hashlib.sha256(f"{address_of(other)}/{other.prefix}".encode()).hexdigest()[:16]
    return subfolder(own, f"history/.mirror-verdicts/{name}")


def read_settings(namespace: str, secret: str) -> Settings:

    try:
        return settings_in(secret, client.connect(namespace).secret(secret))
    except NotFound:
        raise missing_secret(namespace, secret) from None


def missing_secret(namespace: str, secret: str) -> BadParameters:
    return BadParameters(
        f"Namespace {namespace} has no Secret {secret}. Specify the name of a Secret with the keys of {SECRET}, and "
        "not that of the bucket. See docs/mirror.md."
    )
