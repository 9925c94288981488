"""``tiphys submit, trigger, wait, resume, stop, terminate, logs, report``: start runs and follow them."""

import functools
import json
import re
import secrets
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
lazy import shutil
lazy import webbrowser

import click

from eventsources.scopes import SCOPES, route_scopes
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound, Unreachable
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import instance_labels, outputs_of
from steps.core.errors import StepError
from steps.core.polling import now, poll
from steps.core.terminal import escape_controls, unescaped
from tiphys.argo.arguments import declared, errors_by_rules, scheduled, workflow
from tiphys.argo.nodes import phase_of
from tiphys.clients.user import UserClient, address, is_internal
from tiphys.commands import completion
from tiphys.errors import ToolError
from tiphys.kubeconfig_options import kubeconfig_options
from tiphys.runs import keys
from tiphys.runs.wrapping import fitted
lazy from steps.cluster.model.origin import origin_of
lazy from steps.core.parameters import Parameter
lazy from steps.orchestration.stuck.lost import confirm_and_remove, read_lost_steps
lazy from tiphys.argo.rules import rules_by_parameter
lazy from tiphys.clients.secret_names import secret_name
lazy from tiphys.runs.following import EscapingConsole, follow, summary
lazy from tiphys.runs.log_lines import readable
lazy from tiphys.runs.logs import follow_logs, print_logs
lazy from tiphys.runs.reports import artifacts, written
lazy from tiphys.runs.results import result
lazy from tiphys.runs.sentences import result_sentence
lazy from tiphys.runs.undelivered import require_no_letter
lazy from tiphys.runs.webhook import post, read_token

TOKEN_SECRET = "tiphys-webhook"
KEY = re.compile(r"[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?")
NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")

endpoint_option = click.option(
    "--endpoint", metavar="URL", help="S3 endpoint to use from this machine. [default: from the Secret]"
)


def cluster_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that select a Kubernetes cluster, and pass the command a `cluster` argument."""

    @kubeconfig_options
    @click.option("-n", "--namespace", help="Namespace in which Tiphys is installed. [default: from the kubeconfig]")
    @functools.wraps(function)
    def command(
        *args: Any, kubeconfig: str | None, namespace: str | None, context: str | None = None, **kwargs: Any
    ) -> Any:
        return function(*args, cluster=UserClient(address(kubeconfig, namespace, context)), **kwargs)

    return command


_parameters = click.option(
    "-p",
    "--parameter",
    "pairs",
    multiple=True,
    metavar="NAME=VALUE",
    help="Set a parameter. Repeatable.",
    shell_complete=completion.parameters,
)
_runbook = click.argument("template", required=False, metavar="[RUNBOOK]", shell_complete=completion.runbooks)
_mysql_cluster = click.option(
    "-c",
    "--cluster",
    "mysql_cluster",
    metavar="NAME",
    shell_complete=completion.clusters,
    help="Short for -p cluster=NAME.",
)
_verbose = click.option("--verbose", is_flag=True, help="Show all nodes of the run, its plan, and all outputs.")
_timeout = click.option(
    "--timeout", type=click.FloatRange(min=0), help="Maximum time to wait, in seconds. [default: no limit]"
)
_wait = click.option("--wait", "then_wait", is_flag=True, help="Wait for the run to end, and exit with 1 if it fails.")


@click.command(epilog="\b\nExample:\n  tiphys submit deploy-cluster -c demo --wait")
@_runbook
@_mysql_cluster
@_parameters
@click.option("--name", help="Name of the run. [default: generated]")
@_wait
@_timeout
@_verbose
@click.option("-o", "output", type=click.Choice(["json", "name"]), help="Print the Workflow as JSON, or only its name.")
@click.option(
    "--dry-run",
    is_flag=True,
    help="Validate the parameters without starting a run. To see what a runbook would do to a cluster, use "
    "`-p dry-run=true`.",
)
@cluster_options
def submit(
    cluster: UserClient,
    template: str | None,
    pairs: tuple[str, ...],
    name: str | None,
    then_wait: bool,
    timeout: float | None,
    output: str | None,
    dry_run: bool,
    mysql_cluster: str | None = None,
    verbose: bool = False,
) -> None:
    """Start a run of RUNBOOK.

    `tiphys runbooks` lists the runbooks, and `tiphys runbooks NAME` shows a runbook's parameters. RUNBOOK can also
    be a CronWorkflow, such as reap, to run it now.
    """
    schedule = _find_schedule(cluster, template)
    template, values, rules = _check_parameters(cluster, template, _with_cluster(pairs, mysql_cluster), schedule)
    if name is not None and not NAME.fullmatch(name):
        raise ToolError(
            f"{name!r} is not a valid name: use at most 63 characters from a-z, 0-9 and -, with no - at the start or "
            "end"
        )
    labels = {"tiphys.dev/trigger": "submit", **instance_labels(schedule or cluster.template(template))}
    if schedule is not None:
        manifest = scheduled(schedule, values, name=name, labels=labels)
    else:
        manifest = workflow(template, values, name=name, labels=labels)
    run = cluster.create_workflow(manifest, dry_run)
    run_name = str(run["metadata"].get("name") or f"{template}-")
    if dry_run:
        lines = [f"  {key}={values.get(key, rule.default or '')}" for key, rule in rules.items()]
        title = f"The parameters of {template} are valid; nothing was started" + (":" if lines else "")
        _print_object(run, output, "\n".join([title, *lines]))
        return
    if then_wait:
        if output is None:
            click.echo(f"{run_name} started", err=True)
        _follow(cluster, run_name, timeout, output, verbose=verbose)
    _print_object(run, output, f"{run_name} started; follow it with `tiphys wait {run_name} -n {cluster.namespace}`")


@click.command()
@_runbook
@_mysql_cluster
@_parameters
@click.option("--key", help="Idempotency key of this one request. The run is named RUNBOOK-KEY. [default: random]")
@click.option("--url", help="Base URL of the webhooks. [default: the local platform]")
@_wait
@_timeout
@_verbose
@click.option("-o", "output", type=click.Choice(["json", "name"]), help="Print the Workflow as JSON, or only its name.")
@cluster_options
def trigger(
    cluster: UserClient,
    template: str | None,
    pairs: tuple[str, ...],
    key: str | None,
    url: str | None,
    then_wait: bool,
    timeout: float | None,
    output: str | None,
    mysql_cluster: str | None = None,
    verbose: bool = False,
) -> None:
    """Start a run of RUNBOOK through its webhook, as a monitoring system would."""
    template, values, rules = _check_parameters(cluster, template, _with_cluster(pairs, mysql_cluster))
    url = _local_webhook_url(cluster) if url is None else url
    key = None if key is None else _checked_key(key)
    earlier = keys.find_run(cluster, f"{template}-{key}") if key else None
    bearer = _webhook_token(cluster, route_scopes().get(template, "changes"))
    posted = post(url, template, values, token=bearer, key=key or secrets.token_hex(4))
    if key:
        # Argo Events answers every request with success, so only the run shows to which request the key belongs.
        defaults = {name: rule.default for name, rule in rules.items() if rule.default is not None}
        try:
            keys.require_same_request(_wait_for_creation(cluster, posted.workflow), template, values, defaults)
        except NotFound, Forbidden, Unreachable:
            if then_wait or output == "json":
                raise
            click.echo(f"{posted.workflow} cannot be read yet, so it was not compared with this request", err=True)
    state = "already exists" if posted.duplicate else "started"
    if earlier is not None:
        state = f"already exists: it was created at {earlier['metadata']['creationTimestamp']}, before this request"
    if output is None and then_wait:
        click.echo(f"{posted.workflow} {state}", err=True)
    if then_wait:
        _follow(cluster, posted.workflow, timeout, output, appear=30.0, verbose=verbose)
    if output == "json":
        click.echo(json.dumps(_wait_for_creation(cluster, posted.workflow), indent=2))
    elif output == "name":
        click.echo(posted.workflow)
    else:
        click.echo(f"{posted.workflow} {state}; follow it with `tiphys wait {posted.workflow} -n {cluster.namespace}`")


def _local_webhook_url(cluster: UserClient) -> str:
    if cluster.where.platform is None:
        raise ToolError("the webhook URL of this cluster is not known: add --url https://...")
    return f"http://127.0.0.1:{cluster.where.platform.webhook_port}"


def _checked_key(typed: str) -> str:
    if not KEY.fullmatch(key := keys.normalize_key(typed)):
        raise ToolError(
            f"{typed!r} is not a valid key: use 1 to 40 letters, digits, '-', '_' and '.', with a letter or digit at "
            "the start and end"
        )
    return key


@click.command()
@click.argument("name")
@_timeout
@click.option("-o", "output", type=click.Choice(["json"]), help="Print the finished Workflow as JSON.")
@_verbose
@cluster_options
def wait(cluster: UserClient, name: str, timeout: float | None, output: str | None, verbose: bool = False) -> None:
    """Wait for run NAME to end.

    Exits with 0 if the run succeeds, and 1 if it fails or its key was also used for a different request.
    """
    name = keys.resolve_name(cluster, name)
    deadline = now() + (keys.CONFLICT_SECONDS if timeout is None else min(timeout, keys.CONFLICT_SECONDS))

    def check(run: Object) -> None:
        keys.require_one_request(cluster, run, max(deadline - now(), 0.0))

    try:
        _follow(cluster, name, timeout, output, verbose=verbose, check=check)
    except NotFound as error:
        hint = "If you sent it to the webhook, check that no value was null, because such a request can be dropped"
        raise NotFound(f"{error}. {hint}") from error


@click.command(epilog='\b\nExample:\n  curl -H "Authorization: Bearer $(tiphys token)" ...')
@click.option("--scope", type=click.Choice(SCOPES), help="Print the token that the routes of this scope accept.")
@cluster_options
def token(cluster: UserClient, scope: str | None = None) -> None:
    """Print the bearer token of the webhooks."""
    click.echo(_webhook_token(cluster, scope))


def _webhook_token(cluster: UserClient, scope: str | None) -> str:

    return read_token(cluster, secret_name(cluster, TOKEN_SECRET), scope)


@click.command()
@click.argument("name")
@_parameters
@cluster_options
def resume(cluster: UserClient, name: str, pairs: tuple[str, ...]) -> None:
    """Resume run NAME, which is waiting for input.

    Supply the input with -p, such as `-p approve=YES`.
    """
    from tiphys.runs.resuming import resume

    name = keys.resolve_name(cluster, name)
    resume(cluster, name, _parse_parameters(pairs))
    click.echo(f"{name} resumed")


@click.command()
@click.argument("name")
@cluster_options
def stop(cluster: UserClient, name: str) -> None:
    """Stop run NAME and let it clean up."""
    from tiphys.runs.resuming import stop

    name = keys.resolve_name(cluster, name)
    if stop(cluster, name, "Stop") == "Stop":
        click.echo(f"{name} is stopping and will clean up")
    else:
        click.echo(f"{name} had not started, so it was terminated immediately")
    _remove_lost_steps(cluster, name)


@click.command()
@click.argument("name")
@cluster_options
def terminate(cluster: UserClient, name: str) -> None:
    """Terminate run NAME immediately, without cleaning up. Prefer `tiphys stop`."""
    from tiphys.runs.resuming import stop

    name = keys.resolve_name(cluster, name)
    stop(cluster, name, "Terminate")
    click.echo(f"{name} is terminating without cleanup; the reap and prune-backups schedules will clean up later")
    _remove_lost_steps(cluster, name)


def _remove_lost_steps(cluster: UserClient, name: str) -> None:
    """Delete the run's pods on lost nodes, which Argo's signal cannot reach."""
    suspects = []
    try:
        suspects = [step for step in read_lost_steps(cluster) if step.run == name]
        for step in suspects:
            click.echo(f"Its node {step.node} is silent. Waiting up to a minute for it.", err=True)
        for step in confirm_and_remove(cluster, suspects):
            click.echo(f"Deleted the pod {step.pod}, because its node is lost.", err=True)
    except StepError as error:
        if suspects:
            click.echo(f"The run ends when reap has deleted its pod. {error}", err=True)


@click.command()
@click.argument("name")
@click.option("-f", "--follow", "following", is_flag=True, help="Keep printing until the run ends.")
@click.option("--step", help="Show only this step.")
@click.option("--raw", is_flag=True, help="Print the original JSON lines.")
@cluster_options
def logs(cluster: UserClient, name: str, following: bool, step: str | None, raw: bool) -> None:
    """Show the logs of run NAME."""

    def write(step_name: str, line: str) -> None:
        label = "" if raw else f"{click.style(escape_controls(step_name), fg='cyan')} "
        click.echo(label + escape_controls(line if raw else readable(line)), unescaped(sys.stdout))

    (follow_logs if following else print_logs)(cluster, keys.resolve_name(cluster, name), step, write)


@click.command()
@click.argument("name")
@click.option(
    "--out", type=click.Path(file_okay=False, path_type=Path), help="Folder for the files. [default: out/NAME]"
)
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option(
    "--html", type=click.Path(dir_okay=False, path_type=Path), help="Also write the HTML report to this file."
)
@click.option("--open", "show", is_flag=True, help="Open the HTML report in a browser.")
@endpoint_option
@cluster_options
def report(
    cluster: UserClient,
    name: str,
    out: Path | None,
    as_json: bool,
    html: Path | None,
    show: bool,
    endpoint: str | None = None,
) -> None:
    """Download the report of run NAME."""
    name = keys.resolve_name(cluster, name)
    run, files = _download_report(cluster, name, out or Path("out") / name, endpoint)
    paths = {path.name: path for path in files}
    if as_json:
        click.echo(_find_file(paths, "report.json").read_text())
        return
    if run:
        _print_summary(run, leave_out=("report",))
    if "report.html" not in paths and not (html or show):
        click.echo("\n".join(map(str, paths.values())))
        return
    page = _find_file(paths, "report.html")
    if html:
        with written("--html"):
            html.parent.mkdir(parents=True, exist_ok=True)
            page = Path(shutil.copyfile(page, html))
    for path in [page, *(path for path in paths.values() if path.suffix != ".html")]:
        click.echo(path)
    if show:
        webbrowser.open(page.absolute().as_uri())


def _download_report(
    cluster: UserClient, name: str, folder: Path, endpoint: str | None
) -> tuple[Object | None, list[Path]]:
    """Return a run and the files of its report. The run is None if its Workflow has expired or was deleted."""
    from tiphys.runs.reports import fetch, fetch_stored

    try:
        run = cluster.workflow(name)
    except NotFound as missing:
        try:
            files = fetch_stored(cluster, name, folder, endpoint)
        except StepError as error:
            raise NotFound(f"{missing}. A stored report could not be fetched: {error}") from error
        if not files:
            raise
        click.echo(f"The Workflow {name} no longer exists. This report is from the bucket.", err=True)
        return None, files
    return run, fetch(cluster, run, folder, endpoint)


def _find_file(paths: dict[str, Path], name: str) -> Path:
    if name not in paths:
        raise ToolError(f"the run's report has no {name}; it has: {', '.join(paths)}")
    return paths[name]


def _with_cluster(pairs: tuple[str, ...], mysql_cluster: str | None) -> tuple[str, ...]:
    return pairs if mysql_cluster is None else (f"cluster={mysql_cluster}", *pairs)


def _parse_parameters(pairs: Iterable[str]) -> dict[str, str]:
    values: dict[str, str] = {}
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals or not key:
            raise ToolError(f"-p {pair}: expected NAME=VALUE, such as -p cluster=demo")
        if key in values:
            raise ToolError(f"parameter {key} is set twice; set it once")
        values[key] = value
    return values


def _find_schedule(cluster: UserClient, requested: str | None) -> Object | None:
    """Return the requested CronWorkflow, or None if the request names a template.

    `cronwf/NAME` always selects a CronWorkflow. A plain NAME selects one only if no template has that name.
    """
    if requested is None:
        return None
    kind, slash, name = requested.rpartition("/")
    if slash and kind not in ("cronwf", "cronworkflow"):
        raise ToolError(f"{requested!r}: expected the name of a runbook, or cronwf/NAME")
    if slash:
        return cluster.schedule(name)
    try:
        cluster.template(name)
        return None
    except NotFound as missing:
        try:
            return cluster.schedule(name)
        except NotFound, Forbidden:
            raise missing from None


def checked_values(cluster: UserClient, template: str, pairs: Sequence[str]) -> dict[str, str]:
    """Check NAME=VALUE pairs as `tiphys submit` does, and return the values by name."""
    return _check_parameters(cluster, template, tuple(pairs))[1]


def _check_parameters(
    cluster: UserClient, template: str | None, pairs: Iterable[str], schedule: Object | None = None
) -> tuple[str, dict[str, str], dict[str, Parameter]]:
    """Validate the parameters, and return the template name, the parameter values and their validation rules."""
    values = _parse_parameters(pairs)
    if template is None:
        names = sorted(name_of(item) for item in cluster.all("workflowtemplates") if not is_internal(item))
        raise ToolError(f"specify a runbook: {', '.join(names) or 'there are none'}. `tiphys runbooks` describes them")
    if schedule is not None:
        template = name_of(schedule)
        definition = {"metadata": {"name": template}, "spec": _scheduled_spec(cluster, schedule)}
    else:
        definition = cluster.template(template)
    rules = rules_by_parameter(definition)
    if errors := errors_by_rules(definition, values, rules):
        raise ToolError("; ".join(errors))
    return template, values, rules


def _scheduled_spec(cluster: UserClient, schedule: Object) -> Object:
    """Return the spec that a CronWorkflow runs, resolving a template reference and merging the parameters."""
    spec: Object = schedule["spec"]["workflowSpec"]
    reference = spec.get("workflowTemplateRef")
    if not reference or reference.get("clusterScope"):
        return spec
    template = cluster.template(reference["name"])
    parameters = {parameter["name"]: parameter for parameter in [*declared(template), *declared({"spec": spec})]}
    return {**template["spec"], "arguments": {"parameters": list(parameters.values())}}


def _print_object(run: Object, output: str | None, sentence: str) -> None:
    if output == "json":
        click.echo(json.dumps(run, indent=2))
    elif output == "name":
        click.echo(run["metadata"].get("name") or run["metadata"].get("generateName"))
    else:
        click.echo(sentence)


def _follow(
    cluster: UserClient,
    name: str,
    timeout: float | None,
    output: str | None,
    appear: float = 3.0,
    verbose: bool = False,
    check: Callable[[Object], None] | None = None,
) -> None:
    """Follow a run until it ends, print the run or its outputs, and exit with a code that reflects its result."""
    target = f"{name} -n {cluster.namespace}"
    try:
        run = follow(cluster, name, timeout=timeout, appear=appear, verbose=verbose, check=check)
    except KeyboardInterrupt:
        click.echo(
            f"{name} is still running. Follow it with `tiphys wait {target}`, or stop it with `tiphys stop {target}`",
            err=True,
        )
        sys.exit(130)
    if output == "json":
        click.echo(json.dumps(run, indent=2))
    elif output == "name":
        click.echo(name)
    else:
        _print_summary(run, verbose=verbose)
        if phase_of(run) != "Succeeded":
            commands = [f"`tiphys report {target}`"] if artifacts(run) else []
            hint = f"{name} failed; see {' and '.join([*commands, f'`tiphys logs {target}`'])}"
            click.echo("\n".join(fitted(hint)), err=True)
    sys.exit(0 if phase_of(run) == "Succeeded" else 1)


def _print_summary(run: Object, leave_out: Sequence[str] = (), verbose: bool = True) -> None:

    console = EscapingConsole(file=unescaped(sys.stdout), soft_wrap=True, highlight=False)
    for text in fitted(origin_of(run), indent=0):
        click.echo(text, err=True)
    is_for_person = sys.stdout.isatty() and not verbose
    # The table of a pipe has the output `summary`, which the sentence would repeat.
    is_stated = is_for_person or verbose or outputs_of(run).get("summary")
    if not is_stated and (sentence := result_sentence(run)):
        click.echo("\n".join(fitted(sentence, indent=0)), err=True)
    for line in result(run) if is_for_person else summary(run, leave_out=leave_out, verbose=verbose):
        console.print(line)


def _wait_for_creation(cluster: UserClient, name: str, seconds: float = 30.0) -> Object:
    """Wait until an accepted webhook call has created its run, and return the run."""
    from tiphys.runs.following import LETTER_SECONDS, POLL_SECONDS

    for elapsed in poll(seconds, interval=POLL_SECONDS):
        with suppress(NotFound, Unreachable):
            return cluster.get("workflows", name)
        if elapsed > LETTER_SECONDS:
            require_no_letter(cluster, name)
    return cluster.workflow(name)
