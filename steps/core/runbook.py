"""The declaration of a runbook: what it does to a cluster, and the rules that follow from that.

Each runbook's package has a file `runbook.py` with its declaration. The templates' locks and accounts, the webhook
filters, the rollbacks, the incident filters and the manual's tables are derived from these files. They are all imported
together, so they must not import a client library.
"""

import importlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Literal

from steps.core.parameters import Text

Change = Literal["data", "size", "version", "settings"]

RUNBOOKS_FOLDER = Path(__file__).parents[1] / "runbooks"

REPAIR_PRIORITY = 10
"""Priority of repairs, recoveries and switchovers. Other runs have priority 0, and start in the order of creation."""


@dataclass(frozen=True)
class Lock:
    """The Argo mutexes of a runbook. `{cluster}` in a name stands for the cluster's name. A dry run takes neither.

    Attributes:
        run: Mutex that is held during the whole run. A runbook that can wait for approval holds it only before and
            after that wait, and not during its exit handler.
        work: Mutex that is held only by the steps that do the work. It is requested after `run`, so a run that waits
            for `run` is not in its queue.
    """

    run: str | None = None
    work: str | None = None


BACKUP = Lock(run="cluster-{cluster}")
"""Waits for backups and routine changes, but not for repairs."""
REPAIR = Lock(run="change-{cluster}")
"""Waits for repairs and for routine changes that are in progress, but not for backups."""
EXCLUSIVE = Lock(run=BACKUP.run, work=REPAIR.run)
"""Waits for backups, repairs and routine changes."""
NO_LOCK = Lock()


class Disruption(Enum):
    """The effect of a step or fault on the servers. An incident is not reported if a run explains it."""

    NONE = "none"
    SWITCH = "moves the primary"
    CREATE = "creates servers"
    RESTART = "restarts servers"
    KILL = "kills servers"
    ISOLATE = "isolates a server"
    FAULT = "injects or reverts a fault"

    @property
    def stops_servers(self) -> bool:
        return self in (Disruption.RESTART, Disruption.KILL, Disruption.ISOLATE)


@dataclass(frozen=True, kw_only=True)
class Declaration:
    """The rules of one runbook. By default it excludes every other change, and webhooks cannot start it.

    Attributes:
        name: Name of the WorkflowTemplate.
        limited: Whether its work counts against `max-concurrent-runs`.
        priority: Runs with a higher priority leave a queue first.
        changes: The aspects of a cluster that a run changes, unless it is a dry run.
        disruptions: The effect of each step that disrupts servers, by the name of the step's template.
        faults: The effect of each fault that it injects, by the name that the fault stores in the cluster lock.
        rollback: Function that reverts an interrupted run, as `module:function`. It is imported only if it is needed,
            and is called with the Kubernetes client, the cluster's name and the cluster lock. It must be idempotent.
            It may return a sentence about the result, which is added to the error of a failed change.
        rollback_seconds: Time that the rollback may take. `reap` runs slow rollbacks last.
        dry_run: Description of what `dry-run=true` does, or empty if the runbook has no such parameter.
        approval: Whether the runbook's own preflight asks for approval on a production cluster. The working step of a
            built-in runbook then refuses such a cluster without one.
        account: ServiceAccount of the steps.
        webhook: Parameters that external callers may set, or None if they may not start the runbook.
        narrowed: The parameters in `webhook` that accept fewer values than in a manual run.
        not_delegated: The parameters in `webhook` that a delegate may not set.
        cluster_lock: Whether the frame holds the cluster lock during the change. The template then gets an exit
            handler, which calls `rollback` and releases the lock after a failure.
        work_tables: Whether a run writes test rows or work tables, which that exit handler must remove.
        cures: Whether it can be one step towards the end of an incident, so that the diagnosis follows its success.
        during_move: Whether it may change data or disrupt servers while the cluster moves in from another server.
        never_ends: Whether a schedule keeps a run of it going. Such a run does not prevent an uninstallation.
        on_standby: Whether it may run on a standby or a demoted cluster. Otherwise, its steps refuse one.
        approval_option: A boolean option of the working step. If it is false, `approval` does not apply.
        own_slots: A key of the ConfigMap tiphys-slots that limits its work instead of `max-concurrent-runs`.
    """

    name: str
    lock: Lock = EXCLUSIVE
    limited: bool = True
    priority: int = 0
    changes: tuple[Change, ...] = ()
    disruptions: Mapping[str, Disruption] = field(default_factory=dict)
    faults: Mapping[str, Disruption] = field(default_factory=dict)
    rollback: str = ""
    rollback_seconds: int = 300
    dry_run: str = ""
    approval: bool = False
    account: str = "tiphys-runbooks"
    webhook: tuple[str, ...] | None = None
    narrowed: Mapping[str, Text] = field(default_factory=dict)
    cluster_lock: bool = False
    work_tables: bool = False
    cures: bool = False
    during_move: bool = False
    never_ends: bool = False
    on_standby: bool = False
    approval_option: str = ""
    own_slots: str = ""
    not_delegated: tuple[str, ...] = ()

    @property
    def needs_approval(self) -> bool:
        """Whether a run needs approval on a protected cluster, because it changes or disrupts the cluster."""
        disrupts = any(each is not Disruption.NONE for each in self.disruptions.values())
        return bool(self.changes) or self.approval or disrupts

    @property
    def moves_primary(self) -> bool:
        """Whether a run or its rollback can make another member the primary."""
        return bool(set(self.disruptions.values()) - {Disruption.NONE, Disruption.CREATE})

    @property
    def joins_members(self) -> bool:
        """Whether a run or its rollback can make a member join. A repair, which changes data, needs no restart."""
        effects = set(self.disruptions.values()) - {Disruption.NONE}
        return bool(effects if "data" in self.changes else effects - {Disruption.SWITCH})

    @property
    def skips_timers(self) -> bool:
        """Whether a run takes the shortcuts past the operator's timers. A drill gets only what a real failure would."""
        return self.joins_members and not self.faults


PREFLIGHT = "Runs the preflight checks and prints the plan."
"""The usual `dry_run`."""


@cache
def runbook_modules() -> list[ModuleType]:
    """Import and return the `runbook.py` of each built-in runbook."""
    files = sorted(RUNBOOKS_FOLDER.glob("*/runbook.py"))
    return [importlib.import_module(f"steps.runbooks.{file.parent.name}.runbook") for file in files]


@cache
def declarations() -> Mapping[str, Declaration]:
    """Return the declarations of the built-in runbooks, sorted by name."""
    return dict(sorted((module.RUNBOOK.name, module.RUNBOOK) for module in runbook_modules()))


def is_endless(template: str) -> bool:
    return template in declarations() and declarations()[template].never_ends


def lock_owner(name: str) -> Declaration | None:
    """Return the built-in runbook that stores `name` in the cluster lock, as its own name or that of a fault."""
    return next((each for each in declarations().values() if name == each.name or name in each.faults), None)


@cache
def effects() -> Mapping[str, Disruption]:
    """Return the effects of the built-in steps and faults, by name."""
    runbooks = declarations().values()
    return {name: effect for each in runbooks for name, effect in {**each.disruptions, **each.faults}.items()}


def effect_of(operation: str) -> Disruption:
    """Return what the run that stores `operation` in a cluster lock is known to do to the servers."""
    return effects().get(operation, Disruption.NONE)


def priority_of(template: str) -> dict[str, int]:
    """Return the field that gives a Workflow its runbook's priority, or nothing for the default priority.

    Argo orders its lock queues by the Workflow's own `spec.priority`, and ignores that of the WorkflowTemplate
    (`prepAcquire` in workflow/sync/sync_manager.go).
    """
    declaration = declarations().get(template)
    return {"priority": declaration.priority} if declaration and declaration.priority else {}
