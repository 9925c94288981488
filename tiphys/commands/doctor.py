"""``tiphys doctor``: check that a cluster meets Tiphys's requirements."""

import json
import sys
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import IO

import click

from tiphys.commands.install_options import (
    installation_options,
    instance_option,
    parse_s3_options,
    part_options,
    s3_options,
)
lazy from tiphys.clients.objects import ObjectClient
lazy from tiphys.doctor import (
    check_argo,
    check_bucket,
    check_delegation,
    check_notifications,
    check_parts,
    check_program,
    check_quota,
    check_reports,
    check_step_image,
    check_upgrade,
    findings,
)
lazy from tiphys.doctor import run as checks
lazy from tiphys.doctor.findings import Finding
lazy from tiphys.install import pack, selection
lazy from tiphys.install.credentials import S3
lazy from tiphys.install.pack import InstallOptions
lazy from tiphys.install.selection import Parts


@click.command()
@click.option("--json", "as_json", is_flag=True, help="Print the findings as JSON.")
@click.option(
    "--overlay",
    "overlays",
    multiple=True,
    metavar="NAME",
    help="Also check the requirements of this overlay. Repeatable.",
)
@part_options
@click.option(
    "--step-image",
    metavar="REPOSITORY",
    default="",
    help="Check the step image in this repository. [default: installed]",
)
@click.option("--pull-secret", metavar="NAME", default="", help="Image pull Secret for the step image.")
@click.option("--skip-image", is_flag=True, help="Do not start a pod to check the step image.")
@instance_option
@s3_options
@partial(installation_options, default=None)
def doctor(
    kube: ObjectClient,
    as_json: bool,
    overlays: tuple[str, ...],
    s3_bucket: str,
    s3_endpoint: str,
    s3_region: str,
    s3_ca: IO[str] | None,
    s3_keys: str,
    instance_id: str = "",
    kit: bool = False,
    events: bool | None = None,
    node_permissions: bool | None = None,
    events_namespace: str = "",
    step_image: str = "",
    pull_secret: str = "",
    skip_image: bool = False,
) -> None:
    """Check that a cluster meets Tiphys's requirements.

    The command suggests a fix for each problem. It runs one short-lived pod from the step image, and writes and deletes
    a few small objects. S3 is tested with the settings in the Secret tiphys-s3, or with the --s3 options.

    Exit codes: 0 no problems, 30 warnings, 31 errors.
    """
    s3 = parse_s3_options(s3_bucket, s3_endpoint, s3_region, s3_ca, s3_keys)
    requested = pack.InstallOptions(overlays, step_image=step_image, pull_secret=pull_secret, instance_id=instance_id)
    parts = selection.Parts(events, node_permissions, events_namespace, kit)
    results = []
    for result in _examine(kube, requested, parts, s3, skip_image=skip_image):
        results.append(result)
        if not as_json:
            click.echo("\n".join(result.lines(findings.terminal_width(sys.stdout))))
    level = findings.worst(results)
    if as_json:
        header = {"level": level, "host": kube.host, "namespace": kube.namespace}
        click.echo(json.dumps({**header, "findings": [result.values() for result in results]}, indent=2))
    else:
        counts = {each: sum(result.level == each for result in results) for each in findings.EXIT_CODES}
        click.echo(f"\n{counts['ok']} ok, {counts['warning']} warnings, {counts['error']} errors")
    sys.exit(findings.EXIT_CODES[level])


def _examine(
    kube: ObjectClient, requested: InstallOptions, parts: Parts, s3: S3 | None, *, skip_image: bool
) -> Iterator[Finding]:
    """Check the existing installation, or the one that an install with these options would create."""
    from tiphys.install import existing, instance, pack, plan, selection

    found = existing.read(kube)
    options = selection.select(kube, found, requested, parts, s3).options
    options = replace(
        options,
        # Example values are enough for the webhook's host, IP range and GitHub repository, because no check uses them.
        host=options.host or pack.EXAMPLE_HOST,
        allow=options.allow or (pack.EXAMPLE_RANGE,),
        repository=options.repository or pack.EXAMPLE_REPOSITORY,
        # If no instance ID was saved, use the ID on the installed objects.
        # Helm and Kustomize installations have no saved instance ID, because only `tiphys install` saves one.
        instance_id=instance.choose(requested.instance_id, options.instance_id or instance.id_of(found.objects)),
    )
    objects = pack.load(options, kube.namespace).objects

    def check_image() -> Iterator[Finding]:
        installed = check_step_image.of([*found.objects, *check_parts.installed_accounts(kube)])
        image = check_step_image.of(objects) if requested.step_image or requested.pull_secret else installed
        image = image or check_step_image.of(objects)
        if image is None or skip_image:
            return
        if not options.step_image:
            yield check_step_image.unnamed(kube, image)
        elif plan.has_namespace(kube):
            yield check_step_image.check(kube, image)

    results = chain(
        checks.examine(kube, objects, s3, rights=not found.helm_release),
        check_bucket.check(kube, s3),
        check_reports.check(kube),
        check_parts.check(kube, found, events=options.events),
        check_upgrade.check(kube, found, objects),
        check_delegation.check(kube),
        check_argo.check_installed(found.objects, options.instance_id),
        check_quota.check(
            kube, [*found.objects, *check_quota.installed_events(kube)] if found.is_installed else objects
        ),
        check_image(),
        map(check_notifications.check, [kube]),
        check_program.check(),
    )
    return (
        check_parts.for_helm(item) if found.helm_release else item.for_namespace(kube.namespace) for item in results
    )
