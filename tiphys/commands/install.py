"""``tiphys install``: install Tiphys in a cluster with server-side apply."""

import itertools
import sys
import time
from contextlib import contextmanager
from functools import partial
from typing import IO, Any

import click

from steps.core.terminal import unescaped
from tiphys.commands.install_options import (
    installation_options,
    instance_option,
    parse_s3_options,
    parse_values,
    part_options,
    refuse_other_options,
    s3_options,
)
from tiphys.errors import ToolError
from tiphys.runs.wrapping import fitted
lazy from steps.clients.s3.gateway import NAME
lazy from steps.orchestration.schedules import activation
lazy from tiphys.clients.objects import ObjectClient
lazy from tiphys.doctor import check_step_image, check_upgrade
lazy from tiphys.doctor.check_parts import repository
lazy from tiphys.doctor.findings import ERROR, OK, Finding, terminal_width
lazy from tiphys.install import (
    apply,
    applyset,
    existing,
    next_steps,
    node_permissions,
    pack,
    parts,
    plan,
    ready,
    volume_owner,
)
lazy from tiphys.install.backup_volume import resolve, restart_for_new_keys
lazy from tiphys.install.bus import needs_default_class
lazy from tiphys.install.credentials import S3
lazy from tiphys.install.diff import lines
lazy from tiphys.install.existing import Existing
lazy from tiphys.install.plan import CHANGE, CREATE, DELETE, KEEP, Plan
lazy from tiphys.install.ready import Troubles
lazy from tiphys.install.selection import Selection

WAITED_FOR = ("workflows-controller", "events-controller", "event-bus-version")
"""Names of the `tiphys doctor` checks that must pass for the installed objects to become ready."""


@click.command()
@click.option("--dry-run", is_flag=True, help="Show what would change, without changing anything.")
@click.option("--diff", is_flag=True, help="Like --dry-run, but also show the changed fields.")
@part_options
@click.option(
    "--delegation/--no-delegation",
    default=None,
    help="Include the admission policy and the Roles that delegate single runbooks; see docs/access.md. "
    "[default: unchanged, or no]",
)
@click.option(
    "--only-node-permissions",
    is_flag=True,
    help="Only grant node permissions to an existing installation. This also works for a Helm installation.",
)
@click.option(
    "--overlay",
    "overlays",
    multiple=True,
    metavar="NAME",
    help="Add an overlay: single-node, production, network-policies, webhook-tls, ingress-nginx, "
    "ingress-alb or github. Repeatable. [default: unchanged, or single-node]",
)
@click.option("--host", default="", help="Host name of the webhook, for an ingress overlay.")
@click.option(
    "--allow",
    multiple=True,
    metavar="CIDR",
    help="Address range that may call the webhook, for an ingress overlay. Repeatable.",
)
@click.option(
    "--github",
    "repository",
    metavar="OWNER/NAME",
    default="",
    help="Allow repository_dispatch events from this GitHub repository to start runbooks. Adds the github "
    "overlay; see docs/webhook.md.",
)
@click.option(
    "--step-image",
    metavar="REPOSITORY",
    default="",
    help="Repository of the step image, without a tag. The tag is always the Tiphys version. A first install "
    "requires it. [default: unchanged]",
)
@click.option(
    "--pull-secret",
    metavar="NAME",
    default="",
    help="Image pull Secret for the step image, or `none` to remove it. [default: unchanged]",
)
@click.option(
    "--values",
    "values_file",
    type=click.File("r", encoding="utf-8"),
    help="YAML file with the pods' resources, node selector, tolerations and more; see docs/install.md. It replaces "
    "the values of earlier installs. [default: unchanged]",
)
@instance_option
@s3_options
@click.option("--backup-volume", metavar="SIZE", default="", help="Store backups on a volume of this size, or `none`.")
@click.option("--backup-claim", metavar="NAME", default="", help="Store backups on this PersistentVolumeClaim.")
@click.option("--backup-gateway-image", metavar="IMAGE", default="", help="versitygw image for the backup volume.")
@click.option("--force-conflicts", is_flag=True, help="Overwrite fields that are owned by other field managers.")
@click.option("--skip-checks", is_flag=True, help="Skip the checks of `tiphys doctor`.")
@click.option(
    "--wait/--no-wait",
    "then_wait",
    default=True,
    help="Wait until Tiphys is ready, and activate new schedules, which can otherwise start 20 minutes late. "
    "[default: wait]",
)
@click.option(
    "--timeout", type=click.FloatRange(min=0), default=300, show_default=True, help="Maximum time to wait, in seconds."
)
@click.option("--verbose", is_flag=True, help="On a terminal, list each object instead of showing the progress.")
@installation_options
def install(  # noqa: C901
    kube: ObjectClient,
    dry_run: bool,
    diff: bool,
    overlays: tuple[str, ...],
    host: str,
    allow: tuple[str, ...],
    repository: str,
    step_image: str,
    pull_secret: str,
    s3_bucket: str,
    s3_endpoint: str,
    s3_region: str,
    s3_ca: IO[str] | None,
    s3_keys: str,
    force_conflicts: bool,
    skip_checks: bool,
    then_wait: bool,
    timeout: float,
    instance_id: str = "",
    kit: bool = False,
    events: bool | None = None,
    node_permissions: bool | None = None,
    events_namespace: str = "",
    only_node_permissions: bool = False,
    values_file: IO[str] | None = None,
    backup_volume: str = "",
    backup_claim: str = "",
    backup_gateway_image: str = "",
    verbose: bool = False,
    delegation: bool | None = None,
) -> None:
    """Install Tiphys in a cluster, or upgrade it to this version.

    Each namespace has its own installation. The options are saved for the next install. Fields that other users or
    tools have set are not overwritten. Objects that only an older version needed are removed.
    The command is safe to run again.
    """
    from tiphys.doctor.operator_record import record_operator
    from tiphys.install import (
        apply,
        bus,
        credentials,
        existing,
        order,
        pack,
        plan,
        pod_values,
        ready,
        report_encryption,
        selection,
    )

    refuse_local(kube)
    if only_node_permissions:
        refuse_other_options("dry_run", "diff", "force_conflicts")
        _grant(kube, dry_run=dry_run, diff=diff, force=force_conflicts)
        return
    started_at = time.monotonic()
    s3 = parse_s3_options(s3_bucket, s3_endpoint, s3_region, s3_ca, s3_keys)
    requested = pack.InstallOptions(
        overlays,
        host,
        allow,
        repository,
        step_image=step_image,
        pull_secret=pull_secret,
        instance_id=instance_id,
        values=parse_values(values_file),
        volume={"size": backup_volume, "existingClaim": backup_claim, "image": backup_gateway_image},
        delegation=delegation,
    )
    found = existing.read(kube)
    _refuse_helm(kube, found)
    requested, s3 = resolve(kube, requested, s3)
    selected = selection.select(
        kube, found, requested, selection.Parts(events, node_permissions, events_namespace, kit), s3
    )
    _require_image(selected)
    if node_permissions is False and selected.leaves_nodes:
        click.echo("Any existing node permissions stay, because only an administrator can revoke them.", err=True)
    options = selected.options
    loaded = pack.load(options, kube.namespace)
    objects = loaded.objects
    restart_for_new_keys(objects, s3)
    bus.keep_stream_config(kube, objects)
    record_operator(kube, objects)
    s3_secrets = credentials.s3_objects(s3, options.own_repository) if s3 else []
    if not skip_checks:
        _check_cluster(kube, found, objects, s3, then_wait and not (dry_run or diff))
    credentials.refuse_unmanaged(kube, s3_secrets)
    s3_secrets = report_encryption.follow_settings(kube, s3_secrets, found.settings)
    pod_values.add_common_labels(s3_secrets, options.values)

    def compare() -> Plan:
        desired = sorted([*s3_secrets, *objects], key=order.sort_key)
        with progress_bar("Comparing with the cluster", len(desired)) as report:
            return plan.make_plan(
                kube, desired, force=force_conflicts, report=report, leave_nodes=selected.leaves_nodes
            )

    install_plan = compare()
    _check_conflicts(install_plan, allowed=force_conflicts or diff or dry_run)
    _announce_node_permissions(install_plan, kube.namespace)
    if replacement := bus.find_replacement(kube, install_plan):
        click.echo(replacement.describe("would be" if dry_run or diff else "is"))
    if dry_run or diff:
        _preview(install_plan, diff=diff)
        return
    checks_image = then_wait and not skip_checks
    # Check the step image before installing. After an upgrade to a broken image, no backup could run.
    # The image check needs a pod, so it is postponed if the namespace does not exist yet.
    had_namespace = plan.has_namespace(kube)
    if checks_image and had_namespace:
        _check_image(kube, objects, "nothing was installed", ", or install now with --no-wait")
    failed_before = ready.failed_steps(kube)
    if replacement and not replacement.stateful_set:
        bus.replace_bus(kube, replacement, seconds=timeout, report=_print_action)
        install_plan = compare()
    saved_options = {**options.remembered(), "version": loaded.version}
    lists_objects = verbose or not _is_terminal()
    with progress_bar("Applying", len(install_plan.changes)) as progress:
        numbers = itertools.count(1)

        def count_action(_action: str, _name: str) -> None:
            progress(min(next(numbers), len(install_plan.changes)), len(install_plan.changes))

        report = _print_action if lists_objects else count_action
        is_new = apply.execute(kube, install_plan, saved_options, force=force_conflicts, report=report)
    if replacement and replacement.stateful_set:
        bus.restart_bus(kube, replacement, seconds=timeout, report=_print_action)
    for change in install_plan.changes:
        for value in change.left:
            click.echo(f"kept an external change: {change.name} {value}")
    for item in install_plan.retained:
        click.echo(f"kept, because others use it: {item['kind']}/{item['metadata']['name']}")
    click.echo(f"{_describe_plan(install_plan, '')} in {time.monotonic() - started_at:.1f} s.")
    if install_plan.is_empty and not is_new:
        click.echo("No change: this version is already installed.")
    if checks_image and not had_namespace:
        _check_image(kube, objects, "all objects were applied, but no run can start", "")
    if then_wait:
        _activate_schedules(kube, timeout)
        _wait(
            kube, objects, timeout, 0 if install_plan.is_empty else ready.SETTLE_SECONDS, failed_before, lists_objects
        )
    _print_next_steps(kube, selected, objects, is_new)


def _is_terminal() -> bool:
    return sys.stdout.isatty()


def refuse_local(kube: ObjectClient) -> None:
    """Raise ToolError if the target is the local platform, which `tiphys up` manages."""
    if kube.where.platform is not None:
        raise ToolError(
            "this is the local platform, where `tiphys up` installs Tiphys and `tiphys down --purge` removes it. To "
            "use a Kubernetes cluster, add --kubeconfig FILE or set KUBECONFIG"
        )


def _refuse_helm(kube: ObjectClient, found: Existing) -> None:
    if found.helm_release:
        raise ToolError(
            f"Tiphys in namespace {kube.namespace} is managed by {found.helm_release}, so nothing was installed. "
            "Change or upgrade it with Helm. To grant node permissions, add --only-node-permissions"
        )


def _require_image(selected: Selection) -> None:
    if not selected.options.step_image:
        raise ToolError(
            "nothing was installed, because a first install needs the name of the step image. Build and push the "
            "image as docs/install.md describes, and add --step-image REPOSITORY"
        )


def _grant(kube: ObjectClient, *, dry_run: bool, diff: bool, force: bool) -> None:
    """Apply only the namespace's node permissions."""
    found = existing.read(kube)
    if not found.grant.is_visible or not node_permissions.may_manage(kube):
        raise ToolError("only a cluster administrator can grant node permissions; ask one to run this command")
    if not found.is_installed:
        raise ToolError(f"namespace {kube.namespace} has no installation; check -n, or install the team kit first")
    if release := found.grant.helm_release:
        click.echo(f"No change: {release} already grants node permissions to {kube.namespace}.")
        return
    options = pack.InstallOptions(suffixed=not found.grant.has_plain_names)
    objects = [item for item in pack.load(options, kube.namespace).objects if parts.part_of(item) == parts.NODES]
    desired = [applyset.member(item, kube.namespace) for item in objects]
    grant_plan = plan.Plan(plan.compare(kube, desired, force=force, report=lambda done, total: None))
    _check_conflicts(grant_plan, allowed=force or diff or dry_run)
    _announce_node_permissions(grant_plan, kube.namespace)
    if dry_run or diff:
        _preview(grant_plan, diff=diff)
        return
    apply.apply_changes(kube, grant_plan.changes, force=force, report=_print_action)
    click.echo(f"Namespace {kube.namespace} has node permissions.")


def _announce_node_permissions(install_plan: Plan, namespace: str) -> None:
    """Explain the node permissions if the plan grants them."""
    if any(parts.part_of(change.wanted) == parts.NODES for change in install_plan.by(plan.CREATE)):
        click.echo(f"This install grants cluster-wide rights on nodes to namespace {namespace}.", err=True)
        click.echo(
            "Anyone who can create a pod there can cordon, taint or label any node, and evict any pod.", err=True
        )
        click.echo(f"To revoke them: {node_permissions.command('uninstall', namespace)}", err=True)


def _check_conflicts(install_plan: Plan, *, allowed: bool) -> None:
    for line in install_plan.conflicts:
        click.echo(f"conflict: {line}", err=True)
    if install_plan.conflicts and not allowed:
        raise ToolError(
            f"{len(install_plan.conflicts)} fields were changed by other users or tools, so nothing was installed. "
            "Review them with `tiphys install --diff`, or overwrite them with --force-conflicts"
        )


def _preview(install_plan: Plan, *, diff: bool) -> None:

    for line in lines(install_plan.changes) if diff else map(_describe_change, install_plan.changes):
        click.echo(line)
    click.echo(_describe_plan(install_plan, " would be"))


def _print_finding(finding: Finding) -> None:

    click.echo("\n".join(finding.lines(terminal_width(sys.stderr))), err=True)


def _check_image(kube: ObjectClient, objects: list[dict[str, Any]], outcome: str, hint: str) -> None:
    """Start a pod from the step image, and raise ToolError if that fails."""
    if image := check_step_image.of(objects):
        click.echo(f"checking  {image.name}")
        finding = check_step_image.check(kube, image)
        _print_finding(finding)
        if finding.level == ERROR:
            raise ToolError(f"{outcome}, because the step image does not work. Fix it and install again{hint}")


def _check_cluster(
    kube: ObjectClient, found: Existing, objects: list[dict[str, Any]], s3: S3 | None, then_wait: bool
) -> None:
    """Run the doctor checks and print any problems.

    Raises:
        ToolError: The install would fail, or would wait for something that cannot become ready.
    """
    from tiphys.doctor.run import examine

    results = [*examine(kube, objects, s3), *(() if s3 else repository(kube, objects))]
    results += check_upgrade.check(kube, found, objects)
    for result in results:
        if result.level != OK:
            _print_finding(result.for_namespace(kube.namespace))
    blocking = [result for result in results if result.blocks]
    if then_wait:
        blocking += [result for result in results if result.level == ERROR and result.check in WAITED_FOR]
    if blocking:
        hint = "" if any(result.blocks for result in blocking) else ", or install now with --no-wait"
        raise ToolError(
            f"nothing was installed, because checks failed: {', '.join(result.check for result in blocking)}. Fix "
            f"them, check with `tiphys doctor`, and install again{hint}"
        )
    lacks_class = any(result.check == "storage-class" and result.level == ERROR for result in results)
    if then_wait and lacks_class and needs_default_class(objects):
        raise ToolError(
            "nothing was installed, because the event bus needs a volume and there is no default storage class. Mark "
            "a class as the default, or set eventBus.persistence.storageClass with --values"
        )


def _describe_change(change: Any) -> str:
    return f"{change.action:<9} {change.name}"


def _print_action(action: str, name: str) -> None:
    if action != "unchanged":
        click.echo(f"{action:<9} {name}")


def _describe_plan(install_plan: Plan, suffix: str) -> str:

    counts = ", ".join(f"{len(install_plan.by(action))}{suffix} {action}" for action in (CREATE, CHANGE, KEEP, DELETE))
    return f"{len(install_plan.changes)} objects: {counts}"


def progress_bar(title: str, total: int) -> Any:
    """Return a context manager that yields a function for showing progress on a terminal."""

    @contextmanager
    def manager() -> Any:
        def report(done: int, total_now: int) -> None:
            _show_status(f"{title}: {done} of {total_now}")

        yield report
        _show_status("")

    return manager()


def _show_status(text: str) -> None:
    """Replace the terminal's last line. An empty text clears it for other output."""
    if sys.stderr.isatty():
        click.echo(f"\r\033[K{text}", unescaped(sys.stderr), nl=False)


def _activate_schedules(kube: ObjectClient, seconds: float) -> None:
    """Make Argo start the new schedules, and warn if it has not confirmed their templates."""
    _show_status("Waiting for Argo to load the templates")
    unconfirmed = activation.activate(kube, min(seconds, activation.WAIT_SECONDS))
    _show_status("")
    if unconfirmed:
        reason = next(iter(unconfirmed.values())).rstrip(".")
        click.echo(f"warning: {', '.join(unconfirmed)} may start up to 20 minutes late: {reason}", err=True)
        click.echo(f"To try again: tiphys install -n {kube.namespace}", err=True)


def _wait(
    kube: ObjectClient,
    objects: list[dict[str, Any]],
    seconds: float,
    settle_seconds: float,
    failed_before: set[str],
    lists_objects: bool,
) -> None:
    """Wait until Argo Events has started the applied objects, printing those that are not ready.

    Raises:
        ToolError: Some objects are not ready within `seconds`.
    """
    started_at, denied = time.monotonic(), None
    waiting: dict[str, str] = {}
    report = None if lists_objects else partial(_show_readiness, ready.Troubles())
    try:
        for waiting in ready.watch(kube, objects, seconds, settle_seconds, report):
            if lists_objects:
                _print_waiting(waiting)
            if f"Deployment/{NAME}" in waiting and not denied and (denied := volume_owner.find_denied_gateway(kube)):
                _show_status("")
                volume_owner.change_owner(kube, denied)
                click.echo(f"changed   the owner of the volume {NAME}, which ignores fsGroup")
    finally:
        _show_status("")
    if waiting:
        if not lists_objects:
            # Objects that only wait for the bus would hide the cause.
            waiting = ready.causes(waiting)
            _print_waiting(waiting)
        raise ToolError(
            f"not ready after {seconds:.0f} s: {', '.join(waiting)}. All objects were applied. To find the cause, "
            f"run `tiphys doctor -n {kube.namespace}` and `kubectl -n {kube.namespace} get pods`"
        )
    if failed := sorted(ready.failed_steps(kube) - failed_before):
        click.echo(f"warning: step pods failed during the install: {', '.join(failed)}", err=True)
        click.echo(f"To find the cause: tiphys runs -n {kube.namespace}", err=True)
    elif names := ready.describe(objects):
        listed = f": {names}" if lists_objects else ""
        click.echo(f"Ready after {time.monotonic() - started_at:.0f} s{listed}.")


def _show_readiness(troubles: Troubles, waiting: dict[str, str], total: int) -> None:
    _show_status("")
    for name, reason in troubles.newly_lasting(waiting).items():
        click.echo("\n".join(fitted(f"{name} is still not ready: {reason}")))
    _show_status(f"Waiting for pods: {total - len(waiting)} of {total} objects are ready")


def _print_waiting(reasons: dict[str, str]) -> None:
    for name, reason in reasons.items():
        click.echo(f"waiting   {name}: {reason}")


def _print_next_steps(kube: ObjectClient, selected: Selection, objects: list[dict[str, Any]], is_new: bool) -> None:

    clusters = next_steps.find_clusters(kube)
    lines = (
        "",
        *next_steps.parts(kube.namespace, selected),
        *next_steps.webhook(objects, selected.options, next(iter(clusters or ["demo"])), is_new=is_new),
        *next_steps.clusters(kube.namespace, clusters),
    )
    click.echo("\n".join(lines))
