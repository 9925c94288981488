"""``tiphys notify``: test the destinations of notifications."""

import sys

import click

from steps.clients.kube.pods import name_of
from tiphys.clients.user import UserClient
from tiphys.commands.runs import cluster_options
lazy from steps.clients.kube.workflows import instance_labels, is_over, outputs_of, phase_of
lazy from steps.cluster.model.labels import TRIGGER_LABEL
lazy from steps.core.polling import poll
lazy from steps.orchestration.notify.run import TEST_TEMPLATE, Run
lazy from tiphys.argo.arguments import workflow
lazy from tiphys.errors import ToolError


@click.group()
def notify() -> None:
    """Test notifications."""


@notify.command()
@click.option(
    "--timeout", type=click.FloatRange(min=0), default=180, show_default=True, help="Maximum time to wait, in seconds."
)
@cluster_options
def test(cluster: UserClient, timeout: float) -> None:
    """Send a test message to every destination.

    The message is sent from a pod in the cluster with the Secret tiphys-notify, as real messages are. The command
    prints one line per destination, and exits with 1 if one of them failed.
    """
    labels = {TRIGGER_LABEL: "submit", **instance_labels(cluster.template(TEST_TEMPLATE))}
    run = cluster.create_workflow(workflow(TEST_TEMPLATE, {}, name=None, labels=labels))
    name = name_of(run)
    click.echo(f"Sending from the run {name} ...", err=True)
    for _ in poll(timeout, interval=0.5):
        if is_over(run := cluster.workflow(name)):
            break
    else:
        raise ToolError(
            f"{name} has not ended within {timeout:g} s; follow it with `tiphys wait {name} -n {cluster.namespace}`"
        )
    if not (results := outputs_of(run).get("results")):
        reason = " ".join(failure.reason for failure in Run(run).failures) or run["status"].get("message", "")
        raise ToolError(f"the test did not run: {reason} See `tiphys logs {name} -n {cluster.namespace}`")
    click.echo(results)
    sys.exit(0 if phase_of(run) == "Succeeded" else 1)
