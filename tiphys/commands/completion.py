"""Shell completion of runbooks, parameters and clusters. Nothing is offered if the cluster cannot be read."""

from collections.abc import Callable, Iterable

import click

from steps.clients.kube.pods import name_of
from steps.core.errors import StepError
from tiphys.clients.user import UserClient, address, is_internal
lazy from tiphys.argo.rules import rules_by_parameter

Completion = Callable[[click.Context, click.Parameter, str], list[str]]


def _completion(candidates: Callable[[UserClient, click.Context, str], Iterable[str]]) -> Completion:
    def complete(context: click.Context, _: click.Parameter, typed: str) -> list[str]:
        try:
            options = context.params
            cluster = UserClient(address(options.get("kubeconfig"), options.get("namespace"), options.get("context")))
            return sorted(each for each in candidates(cluster, context, typed) if each.startswith(typed))
        except StepError:
            return []

    return complete


def _runbooks(cluster: UserClient, *_: object) -> list[str]:
    return [name_of(each) for each in cluster.all("workflowtemplates") if not is_internal(each)]


def _clusters(cluster: UserClient, *_: object) -> list[str]:
    return [name_of(each) for each in cluster.all("innodbclusters")]


def _parameters(cluster: UserClient, context: click.Context, typed: str) -> list[str]:

    # Click has not assigned the arguments yet if the command line ends with an option that lacks its value.
    runbook = context.params.get("template") or next(iter(context.args), "")
    rules = rules_by_parameter(cluster.template(runbook))
    name, equals, _ = typed.partition("=")
    if not equals:
        return [f"{each}=" for each in rules]
    values = _clusters(cluster) if name in ("cluster", "from-cluster") else rules[name].enum if name in rules else ()
    return [f"{name}={value}" for value in values if value]


runbooks = _completion(_runbooks)
clusters = _completion(_clusters)
parameters = _completion(_parameters)
