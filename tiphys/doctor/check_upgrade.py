"""Names the steps that an installation older than 0.10.0 needs before it is upgraded."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.key_periods import key_periods
from steps.backups.catalog.listing import read_catalog
from steps.backups.encryption import PLAIN
from steps.backups.key_policy import SECRET
from steps.backups.status.keys import needed_keys
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.mysql.connection import SERVER_PORT, session
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.move_record import may_be_moving, readable_move
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused, StepError
from steps.core.text import join_names
from steps.migration.source_trust import AUTHORITY, FINGERPRINT
from steps.orchestration.manifest import TEMPLATE_LABEL
from tiphys.clients.mysql_login import forwarded_root_login
from tiphys.clients.objects import ObjectClient
from tiphys.clients.s3 import bucket_of
from tiphys.clients.secret_names import secret_name
from tiphys.doctor import check_step_image
from tiphys.doctor.findings import ERROR, WARNING, Finding
from tiphys.install import applyset, existing, images, ownership, upstream
from tiphys.install.existing import Existing

CHECK = "upgrade"
_RELEASE = (0, 10)
_FORMER_DEFAULT = "ghcr.io/tiphys/step"
_OBSOLETE_KEY = "mysql-tls-verify"
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_NEW_DEFAULTS = {
    "deploy-cluster": "a new cluster forbids drills and gets backups; for a test cluster, set drills=allowed",
    "rotate-credentials": "root's old password ends at once; if applications log in as root, set keep-old=true",
    "import-sql": "views and routines no longer run as root; if they use other schemas, name a definer",
    "rebuild-member": "all rows are compared first; to skip that on a large cluster, set accept=uncompared",
    "upgrade-cluster": "an irreversible upgrade needs its rehearsal, or rehearse=false",
    "failover-drill": "delete-pod is refused while an application is connected as an administrator",
}
"""The changed default of each runbook. It concerns an installation in which that runbook has run."""


@dataclass(frozen=True)
class _Upgrade:
    """An existing installation, and the objects that are to replace it."""

    kube: ObjectClient
    found: Existing
    objects: list[Object]

    def clusters(self) -> list[Cluster]:
        return self.kube.clusters()


def check(kube: ObjectClient, found: Existing, objects: list[Object]) -> Iterator[Finding]:
    """Yield a finding for each upgrade step that applies, and for each that could not be checked."""
    installed = check_step_image.of(found.objects)
    if installed is None or (upstream.parsed(installed.version) or _RELEASE) >= _RELEASE:
        return
    for subject, find_steps in _SUBJECTS.items():
        try:
            yield from find_steps(_Upgrade(kube, found, objects))
        except StepError as error:
            yield _not_checked(subject, error)


def _not_checked(subject: str, error: Exception) -> Finding:
    return Finding(CHECK, WARNING, f"{subject} could not be checked: {error}", ("see the changelog of 0.10.0",))


def _image(upgrade: _Upgrade) -> Iterator[Finding]:
    planned = check_step_image.of(upgrade.objects)
    if upgrade.found.parent is None and not upgrade.found.helm_release:
        text = f"the new manifests name the image {images.STEP}, with which no backup can start"
        yield Finding(CHECK, WARNING, text, ("replace that name under `images`, as in docs/helm.md#kustomize",))
    elif planned and images.repository_of(planned.name) == _FORMER_DEFAULT:
        text = f"the upgrade keeps the former default repository, so the nodes need your own build of {planned.name}"
        fix = ("preload or mirror it, or name yours with --step-image; Argo CD always needs image.repository",)
        yield Finding(CHECK, WARNING, text, fix)


def _values(upgrade: _Upgrade) -> Iterator[Finding]:
    settings = (upgrade.found.settings or {}).get("data") or {}
    if upgrade.found.helm_release and _OBSOLETE_KEY in settings:
        text = f"the new chart refuses settings.{_OBSOLETE_KEY}, because certificates are always verified"
        yield Finding(CHECK, WARNING, text, ("remove it from the chart's values",))


def _namespace(upgrade: _Upgrade) -> Iterator[Finding]:
    """Argo CD and Flux spare the Namespace because of its annotations, but kubectl ignores those."""
    name = upgrade.kube.namespace
    live = existing.find(upgrade.kube, "v1", "Namespace", name)
    if live is None or not ownership.is_tiphys(live):
        return
    commands = []
    if _LAST_APPLIED in Meta(live).annotations:
        commands.append(f"kubectl annotate namespace {name} {_LAST_APPLIED}-")
    if applyset.owner(live) not in ("", applyset.set_id(name)):
        commands.append(f"kubectl label namespace {name} {applyset.PART_OF}-")
    if commands:
        text = "the new manifests omit the Namespace, so `kubectl apply --prune` would delete it with the databases"
        yield Finding(CHECK, WARNING, text, tuple(commands))


def _accounts(upgrade: _Upgrade) -> Iterator[Finding]:
    """Name the runbooks' accounts that lack port forwards, and whose Roles the upgrade does not replace."""
    kube = upgrade.kube
    roles = kube.objects_of(kube.resource("rbac.authorization.k8s.io/v1", "Role"))
    bindings = kube.objects_of(kube.resource("rbac.authorization.k8s.io/v1", "RoleBinding"))
    forwarding = {name_of(role) for role in roles if any(map(_allows_forward, role.get("rules") or []))}
    granting = [binding for binding in bindings if binding["roleRef"]["name"] in forwarding]
    covered = {subject["name"] for binding in granting for subject in binding.get("subjects") or []}
    if any(map(ownership.is_tiphys, roles)):
        covered |= {name_of(item) for item in upgrade.objects if item["kind"] == "ServiceAccount"}
    used = {template["spec"].get("serviceAccountName") for template in upgrade.found.templates}
    if lacking := sorted(filter(None, used - covered)):
        text = (
            f"steps need port forwards to log in to MySQL, and the upgrade does not allow them to {', '.join(lacking)}"
        )
        create = f"kubectl -n {kube.namespace} create"
        accounts = " ".join(f"--serviceaccount={kube.namespace}:{name}" for name in lacking)
        role = f"{create} role mysql-certificates --verb=get,create --resource=pods/portforward"
        binding = f"{create} rolebinding mysql-certificates --role=mysql-certificates {accounts}"
        yield Finding(CHECK, WARNING, text, (role, binding))


def _allows_forward(rule: Object) -> bool:
    return "pods/portforward" in rule.get("resources", []) and {"get", "create"} <= set(rule["verbs"])


def _servers(upgrade: _Upgrade) -> Iterator[Finding]:
    """Log in to each running server, and verify it as the new steps will."""
    for cluster in upgrade.clusters():
        pods = upgrade.kube.all("pods", f"{CLUSTER_LABEL}={cluster.name},component=mysqld")
        for name in (name_of(pod) for pod in pods if pod["status"].get("phase") == "Running"):
            try:
                root = forwarded_root_login(upgrade.kube, cluster)
                with forward(upgrade.kube, name, SERVER_PORT) as port, session(LOOPBACK, port, root, timeout=10):
                    pass
            except Refused as error:
                text = f"backups of {cluster.name} would stop, because {name} cannot be verified: {error}"
                yield Finding(
                    CHECK, ERROR, text, ("give the server a valid certificate; see docs/tls.md",), blocks=True
                )
            except StepError as error:
                yield _not_checked(f"the certificate of {name}", error)


def _moves(upgrade: _Upgrade) -> Iterator[Finding]:
    for move in filter(None, map(readable_move, filter(may_be_moving, upgrade.clusters()))):
        values = upgrade.kube.secret(move.secret)
        if not (values.get(AUTHORITY) or values.get(FINGERPRINT)):
            text = f"the move into {move.cluster} cannot continue, because its source cannot be verified"
            fix = f"finish the move first, or add {AUTHORITY} or {FINGERPRINT} to Secret {move.secret}"
            yield Finding(CHECK, WARNING, text, (fix,))


def _plain_data(upgrade: _Upgrade) -> Iterator[Finding]:
    kube = upgrade.kube
    key = (
        kube.find_object({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": secret_name(kube, SECRET)}}) or {}
    )
    if not (key.get("data") or {}).get("key"):
        return
    with bucket_of(kube) as bucket:
        catalog = read_catalog(bucket, leftovers=False)
        for cluster in upgrade.clusters():
            archives = lenient_archives_of(bucket, kube.namespace, cluster.name)
            periods = [period for archive in archives for period in key_periods(archive.extent())]
            backups = catalog.of(cluster.name, kube.namespace)
            if plain := [backup.name for backup in backups if PLAIN in needed_keys(backup, periods)]:
                text = f"a recovery from {join_names(plain, 3)} reads unencrypted data, which needs accept=unencrypted"
                back_up = f"take a new backup: tiphys submit backup -n {kube.namespace} -p cluster={cluster.name}"
                yield Finding(CHECK, WARNING, text, (back_up,) if plain[0] == backups[0].name else ())


def _defaults(upgrade: _Upgrade) -> Iterator[Finding]:
    for runbook, change in _NEW_DEFAULTS.items():
        if upgrade.kube.all("workflows", f"{TEMPLATE_LABEL}={runbook}"):
            yield Finding(CHECK, WARNING, f"{runbook} has run here, and its default changes", (change,))


_SUBJECTS: dict[str, Callable[[_Upgrade], Iterator[Finding]]] = {
    "the image": _image,
    "the chart's values": _values,
    "the Namespace": _namespace,
    "the Roles": _accounts,
    "the servers' certificates": _servers,
    "the moves": _moves,
    "the encryption of the backups": _plain_data,
    "the use of changed defaults": _defaults,
}
