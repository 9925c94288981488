"""Lists and deletes dead letters, the records of accepted events that did not start a run."""

from collections.abc import Sequence
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound, Unreachable
from steps.clients.kube.pods import name_of
from steps.core.text import wrapped
from steps.runbooks.reap.dead_letters import DROPPED, LABEL, DeadLetter, dropped_count, matches_run, read
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError
from tiphys.runs.printed import submit_command


def dead_letters(cluster: UserClient, namespace: str = "") -> list[DeadLetter]:
    """Return the records of accepted events that have still not started a run (dead letters), oldest first.

    `namespace` defaults to `cluster.namespace`.
    """
    kube = cluster.within(namespace or cluster.namespace)
    letters = [read(item) for item in kube.all("configmaps", LABEL)]
    requested = {item.workflow for item in letters}
    runs = [run for run in kube.each("workflows") if name_of(run) in requested] if letters else []
    lost = [item for item in letters if not any(matches_run(item, run) for run in runs)]
    return sorted(lost, key=lambda item: (item.since, item.name))


def require_no_letter(cluster: UserClient, run: str) -> None:
    """Raise ToolError with the reason if the event that should have started `run` has become a dead letter."""
    with suppress(Forbidden, Unreachable):
        if letters := _letters_for(cluster, run):
            letter = max(letters, key=lambda each: each.since)
            why = f"was rejected: {letter.reason}" if letter.reason else "is valid, but the API server refused the run"
            see = f"See `tiphys undelivered -n {cluster.namespace}`"
            raise ToolError(_plain(f"{run} was not started. Its event of {letter.since} {why}. {see}"))


def other_request(cluster: UserClient, run: Object) -> DeadLetter | None:
    """Return the dead letter of a request that has the key of `run`, but is not the request that started it."""
    metadata = run["metadata"]
    for letter in _letters_for(cluster, metadata["name"]):
        was_corrected = letter.is_rejected and letter.since <= metadata["creationTimestamp"]
        if not was_corrected and not matches_run(letter, run):
            return letter
    return None


def _letters_for(cluster: UserClient, run: str) -> list[DeadLetter]:
    return [each for each in map(read, cluster.all("configmaps", LABEL)) if each.workflow == run]


def dropped(cluster: UserClient, *, reset: bool = False) -> int:
    """Return the number of dead letters that were deleted because there were too many."""
    path, count = cluster.path("configmaps", DROPPED), 0
    with suppress(NotFound, Forbidden):
        counter = cluster.call("GET", path)
        if (count := dropped_count(counter)) and reset:
            cluster.call("PUT", path, body=counter | {"data": {}})
    return count


def forget(cluster: UserClient, name: str) -> None:
    cluster.delete("configmaps", name)


def lines(letters: Sequence[DeadLetter], namespace: str = "") -> list[str]:
    """Format each undelivered event with its time, its template, and the command that starts its run or its fault."""
    output = []
    for letter in letters:
        run_name = f", as {letter.workflow}" if letter.workflow else ""
        output.append(
            _plain(f"{letter.name}  {letter.since}  {letter.template} by {letter.origin or 'an event'}{run_name}")
        )
        if letter.is_rejected:
            # Print no command. It would lack the rejected field, which may be a misspelled dry-run.
            values = " ".join(f"{name}={value}" for name, value in letter.parameters.items())
            for line in filter(None, (f"rejected: {letter.reason}", values and f"known parameters: {values}")):
                output += wrapped(_plain(line), "    ", indent=6)
            continue
        if letter.is_expired:
            output += wrapped(f"expired: {letter.reason}. To start it now:", "    ", indent=6)
        output.append(
            _plain(f"    {submit_command(letter.template, namespace, **letter.parameters)}").removesuffix(" --wait")
        )
    return output


def as_json(letter: DeadLetter) -> dict[str, object]:
    """Return an undelivered event as JSON values. For compatibility, its parameters are under the key `given`."""
    return {"given" if name == "parameters" else name: value for name, value in vars(letter).items()}


def _plain(line: str) -> str:
    """Replace control characters, so that text from a ConfigMap cannot send escape sequences to the terminal."""
    return "".join(character if character.isprintable() else "?" for character in line)
