"""The `notify-test` step, which sends a test message to every destination."""

from dataclasses import dataclass
from datetime import UTC, datetime

from steps.cluster.model import client
from steps.core.declare import option, parameter, step
from steps.core.errors import BadParameters, StepError
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.core.timestamps import format_time
from steps.orchestration.notify import delivery, senders, state
from steps.orchestration.notify.message import INFORMATION
from steps.orchestration.notify.network import applied
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.settings import HEARTBEAT_KEY, URLS_KEY, read_settings
from steps.orchestration.notify.wording import Wording


@dataclass(frozen=True)
class NotifyTestOutputs:
    results: str = parameter("One line per destination, without its URL.", is_global=True)


@step("notify-test")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the Secret tiphys-notify.")
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of this run, which the message links to.")
def notify_test(namespace: str, workflow: str) -> NotifyTestOutputs:
    """Send a test message to every destination, and request the heartbeat URL. Fail if any of these requests fails."""
    kube, now = client.connect(namespace), datetime.now(UTC)
    settings = read_settings(kube)
    if not settings.destinations and not settings.heartbeat:
        problem = f"has no URL in its key {URLS_KEY}" if settings.created else "does not exist"
        advice = f"kubectl -n {namespace} create secret generic {settings.secret} --from-file={URLS_KEY}=FILE"
        text = f"The Secret {settings.secret} {problem}. Write one URL per line to a file, and run: {advice}"
        raise BadParameters(text, NotifyTestOutputs(text))
    # Test that the ConfigMap tiphys-notify-state is writable, because real notifications are queued in it.
    state.update(kube, now, lambda _state: None)
    message = Wording(namespace, settings.ui, format_time(now)).message(
        Run({"metadata": {"name": workflow}}),
        senders.TEST_KEY,
        INFORMATION,
        "test message",
        "This destination receives the notifications of Tiphys.",
    )
    with applied(settings.network):
        outcomes = delivery.send({destination: [message] for destination in settings.destinations})
    results = {f"line {o.destination.line}{f' ({o.service})' if o.service else ''}": o.problem for o in outcomes}
    if settings.heartbeat:
        results[HEARTBEAT_KEY] = ""
        try:
            with applied(settings.network):
                senders.request("GET", settings.heartbeat)
        except senders.NotSent as error:
            results[HEARTBEAT_KEY] = str(error)
    lines = [f"failed  {name}: {problem}" if problem else f"sent    {name}" for name, problem in results.items()]
    outputs = NotifyTestOutputs("\n".join(lines))
    if failed := [name for name, problem in results.items() if problem]:
        raise StepError(f"Not delivered: {', '.join(failed)}. Check the Secret {settings.secret}.", outputs)
    return outputs
