"""The options that `install`, `uninstall` and `doctor` share."""

import functools
import json
import os
import sys
from collections.abc import Callable
from typing import IO, Any

import click
lazy import yaml

from tiphys.clients.user import address, safe
from tiphys.kubeconfig_options import kubeconfig_options
from tiphys.local.process.settings import NAMESPACE
lazy from steps.core.yaml_mistakes import yaml_mistake
lazy from tiphys.clients.objects import ObjectClient
lazy from tiphys.install import credentials, pod_values, schema
lazy from tiphys.install.credentials import S3


def installation_options(function: Callable[..., Any], default: str | None = NAMESPACE) -> Callable[..., Any]:
    """Add the options that select the cluster and namespace, and pass the command a `kube` argument.

    Args:
        default: The default namespace, or None for that of the kubeconfig's context.
    """

    @kubeconfig_options
    @click.option(
        "-n",
        "--namespace",
        default=default,
        help="Namespace in which Tiphys is installed. "
        f"[default: {default or f'the namespace of the context, else {NAMESPACE}'}]",
    )
    @functools.wraps(function)
    def command(
        *args: Any, kubeconfig: str | None, namespace: str | None, context: str | None = None, **kwargs: Any
    ) -> Any:

        if namespace is not None:
            safe(namespace, "namespace")
        return function(*args, kube=ObjectClient(address(kubeconfig, namespace, context)), **kwargs)

    return command


def part_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that select which parts of Tiphys to install."""
    for option in (
        click.option(
            "--events-namespace",
            metavar="NS",
            default="",
            help="Use the shared event bus in this namespace, or `none` to stop using it. [default: unchanged]",
        ),
        click.option(
            "--node-permissions/--no-node-permissions",
            default=None,
            help="Include the cluster-wide permissions that drain drills need. [default: unchanged, or no]",
        ),
        click.option(
            "--events/--no-events",
            default=None,
            help="Include the webhook and the calendar, which need Argo Events. [default: unchanged, or yes]",
        ),
        click.option(
            "--kit",
            is_flag=True,
            help="Select only the templates and schedules (the team kit). Omit events and add no node permissions.",
        ),
    ):
        function = option(function)
    return function


def refuse_other_options(*allowed: str) -> None:
    """Raise UsageError if --only-node-permissions is combined with an option that is not in `allowed`."""
    context = click.get_current_context()
    for option in context.command.params:
        is_given = context.get_parameter_source(str(option.name)) is click.core.ParameterSource.COMMANDLINE
        if is_given and option.name not in ("only_node_permissions", "namespace", "kubeconfig", "context", *allowed):
            name = "/".join((option.opts[-1], *option.secondary_opts))
            raise click.UsageError(
                f"--only-node-permissions changes nothing else, so it cannot be combined with {name}"
            )


instance_option = click.option(
    "--instance-id",
    metavar="ID",
    default="",
    help="Instance ID of the Argo Workflows controller, or `none` to remove it. [default: unchanged]",
)


def parse_values(file: IO[str] | None) -> str:
    """Return the content of the file of `--values` as JSON, or "" if the option was omitted."""
    if file is None:
        return ""
    try:
        text = file.read()
        if mistake := yaml_mistake(text):
            raise click.UsageError(f"--values {file.name} is not valid YAML: {mistake}")
        values = yaml.safe_load(text)
    except (yaml.YAMLError, ValueError) as error:
        raise click.UsageError(f"--values {file.name} is not valid YAML: {error}") from error
    values = {} if values is None else values
    if problems := "".join(f"\n  {line}" for line in schema.violations(values, schema.installer_schema())):
        raise click.UsageError(f"--values {file.name} is not valid (see docs/install.md#pods):{problems}")
    if reserved := [key for key in values.get("commonLabels", {}) if pod_values.RESERVED_LABEL.match(key)]:
        raise click.UsageError(f"commonLabels cannot set {reserved[0]}, because Tiphys or Argo selects objects by it")
    if pod_values.annotation_bytes(values) > pod_values.MAX_ANNOTATION_BYTES:
        limit = f"{pod_values.MAX_ANNOTATION_BYTES // 1024} KiB"
        raise click.UsageError(f"podAnnotations has more than {limit}, so no pod could start. Shorten the values")
    return json.dumps(values, sort_keys=True)


def s3_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options for the S3 bucket that stores reports and backups."""
    for option in (
        click.option(
            "--s3-keys",
            type=click.Choice(["env", "stdin", "none"]),
            default="env",
            show_default=True,
            help="Source of the S3 keys. `env` reads AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. `stdin` "
            "reads the same two values, one per line. With `none`, pods use a workload identity.",
        ),
        click.option(
            "--s3-ca", type=click.File("r", encoding="utf-8"), help="CA certificate of the S3 server (PEM file)."
        ),
        click.option("--s3-region", metavar="NAME", default="", help="S3 region."),
        click.option("--s3-endpoint", metavar="URL", default="", help="URL of the S3 server. [default: AWS]"),
        click.option("--s3-bucket", metavar="NAME", default="", help="S3 bucket for reports and backups."),
    ):
        function = option(function)
    return function


def parse_s3_options(bucket: str, endpoint: str, region: str, ca: IO[str] | None, keys: str) -> S3 | None:
    """Return the S3 settings from the command-line options, or None if no bucket is given."""
    if not bucket:
        if endpoint or region or ca:
            raise click.UsageError("--s3-endpoint, --s3-region and --s3-ca need --s3-bucket")
        return None
    credential_values = credentials.keys(keys, os.environ, sys.stdin.read() if keys == "stdin" else "")
    s3 = credentials.S3(bucket, endpoint, region, ca=ca.read() if ca else "", **credential_values)
    s3.settings()
    return s3
