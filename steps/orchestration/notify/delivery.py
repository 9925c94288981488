"""Queues messages, and delivers each to every destination at least once.

A message is stored before it is sent, and removed after every destination has accepted it. If a pod dies in between,
`reap` sends the message again on its next run.
"""

import threading
import uuid
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from steps.cluster.model.client import Kube
from steps.core import polling
from steps.core.log import log
from steps.core.timestamps import format_time
from steps.orchestration.notify import state as stored
from steps.orchestration.notify.message import Message
from steps.orchestration.notify.network import applied
from steps.orchestration.notify.rules import Rules
from steps.orchestration.notify.senders import NotSent, sender_for
from steps.orchestration.notify.settings import Destination, Settings
from steps.orchestration.notify.state import Queued, State

SEND_SECONDS = 30.0
"""Time limit for sending. Destinations are served in parallel, so a slow one does not delay the others."""

CLAIM = timedelta(minutes=2)
"""How long a pod reserves a message that it is sending. Other pods do not send a reserved message."""

MAX_FAILURES = 3
"""Number of failed sends after which a pod gives up on a destination. `reap` tries again on its next run."""


@dataclass
class Outcome:
    """The result of sending messages to one destination. `sent` holds the list indexes of the delivered messages."""

    destination: Destination
    service: str = ""
    sent: list[int] = field(default_factory=list)
    problem: str = ""


def notify(kube: Kube, settings: Settings, now: datetime, evaluate: Callable[[Rules], None], *, backlog: bool) -> None:
    """Queue the messages that `evaluate` produces, and deliver them.

    Args:
        backlog: Whether to deliver the whole queue. If false, delivery is limited to the problems that `evaluate` has
            just reported.
    """
    ids = [destination.id for destination in settings.destinations]

    def claim(state: State) -> list[Queued]:
        rules = Rules(state, settings, kube.namespace, now)
        evaluate(rules)
        state.queue += [Queued(uuid.uuid4().hex[:12], message, list(ids)) for message in rules.messages]
        for item in state.queue:
            if set(item.waiting) - set(ids):
                # A destination URL was changed or removed since this message was queued.
                # Send the message to every current destination that has not received it.
                item.waiting = [each for each in ids if each not in item.sent]
        wanted = {message.key for message in rules.messages}
        # Skip a problem while another pod is sending a message about it, so that the messages stay in order.
        busy = {item.message.key for item in state.queue if item.claimed_until > format_time(now)}
        mine = [
            item for item in state.queue if item.message.key not in busy and (backlog or item.message.key in wanted)
        ]
        for item in mine:
            item.claimed_until = format_time(now + CLAIM)
        return mine

    claimed = stored.update(kube, now, claim)
    if not claimed:
        return
    work = {each: [item for item in claimed if each.id in item.waiting] for each in settings.destinations}
    with applied(settings.network):
        outcomes = send({each: [item.message for item in items] for each, items in work.items() if items})
    delivered = {(work[o.destination][index].id, o.destination.id) for o in outcomes for index in list(o.sent)}

    def record(state: State) -> None:
        mine = {item.id for item in claimed}
        for item in state.queue:
            if item.id in mine:
                item.sent += [each for each in item.waiting if (item.id, each) in delivered]
                item.waiting = [each for each in item.waiting if each not in item.sent]
                item.claimed_until = ""

    stored.update(kube, now, record)


def send(work: dict[Destination, list[Message]]) -> list[Outcome]:
    """Send the messages to each destination in order. Return after at most `SEND_SECONDS`."""
    deadline = polling.now() + SEND_SECONDS
    outcomes = [Outcome(destination) for destination in work]
    threads = [
        threading.Thread(target=_send_all, args=(outcome, work[outcome.destination], deadline), daemon=True)
        for outcome in outcomes
    ]
    for thread in threads:
        thread.start()
    for thread, outcome in zip(threads, outcomes, strict=True):
        thread.join(max(0.0, deadline - polling.now()))
        if waiting := len(work[outcome.destination]) - len(outcome.sent):
            outcome.problem = outcome.problem or f"not finished after {SEND_SECONDS:.0f} s"
            line = outcome.destination.line
            log("notification-failed", line=line, service=outcome.service, why=outcome.problem, waiting=waiting)
    return outcomes


def _send_all(outcome: Outcome, messages: Sequence[Message], deadline: float) -> None:
    try:
        sender = sender_for(outcome.destination.url)
    except NotSent as error:
        outcome.problem = str(error)
        return
    outcome.service = sender.service
    failed: set[str] = set()
    for index, message in enumerate(messages):
        if len(failed) >= MAX_FAILURES or polling.now() >= deadline:
            return
        if message.key in failed:
            continue
        try:
            sender.send(message)
        except NotSent as error:
            outcome.problem = str(error)
            failed.add(message.key)
        else:
            outcome.sent.append(index)
            log("notification-sent", line=outcome.destination.line, service=sender.service, title=message.title)
