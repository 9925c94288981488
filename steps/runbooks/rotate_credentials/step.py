"""The `rotate-credentials` step."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import click

from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.password_hash import matches
from steps.cluster.health.secret_advice import APPLICATION, discard_advice, rotation_advice
from steps.cluster.model import options as shared
from steps.cluster.model.application_account import read_accounts
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.operations.absent_servers import not_everywhere
from steps.cluster.operations.creation.old_volumes import kept_claims
from steps.cluster.state.operator.accounts import ARCHIVER, account_for
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import AccessDenied, read_topology
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster, wait_until
from steps.core.advice import Advice, Risk, offer, take_offered
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME, Text
from steps.core.polling import now, poll
from steps.core.submission import submit
from steps.core.text import numbered, wrapped
from steps.orchestration.diagnosis.follow_up import remaining_advice
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.rotate_credentials import plan as rules
from steps.runbooks.rotate_credentials.absent import copy_passwords
from steps.runbooks.rotate_credentials.plan import NEITHER, SECRET, SERVER, Action, Rotation
from steps.runbooks.rotate_credentials.routers import restart_routers, router_problem
from steps.runbooks.rotate_credentials.runbook import RUNBOOK
from steps.runbooks.rotate_credentials.secret import OPERATOR, ROOT, ROUTER, publish, read_secret, store_pending
from steps.runbooks.rotate_credentials.servers import Servers

ACCOUNT_LIST = Text("a comma-separated list of accounts", "A-Za-z, ", 60, example="root,operator,router")
ONLY_ROUTER = "the restart of the only Router needs allow-outage=true, or a second Router"

GRACE_SECONDS = 10.0
"""Time for the operator or another client to finish an operation for which it has just read the old password.

The operator's group monitor keeps the old password until it restarts, but uses it only for a shortcut from a secondary
to the primary. If that fails, it tries each pod with the password from the Secret (`find_primary` in group_monitor.py).
"""


@dataclass(frozen=True, kw_only=True)
class RotateCredentialsOptions(shared.RunOptions):
    accounts: str | None = option_field(
        default=None,
        type=ACCOUNT_LIST,
        help="Accounts whose passwords to change, separated by commas: root, operator, router. Or set `secret`.",
    )
    discard_old: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Discard the old password instead of setting a new one. Use it after all applications have the new one.",
    )
    allow_outage: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Allow the restart of a cluster's only Router. Clients cannot connect through it until it has restarted.",
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(1, 7200),
        default=300,
        help="Timeout in seconds for the servers to apply a change, and for each Router to restart.",
    )
    dry_run: bool = option_field(shared.dry_run)
    trust: str = option_field(
        type=click.Choice([NEITHER, SECRET, SERVER]),
        default=NEITHER,
        help="Side to trust if a Secret and MySQL disagree about a password. With `neither`, the run is refused. With "
        "`server`, both get a new password. With `secret`, MySQL gets the Secret's password, even if it has leaked.",
    )
    secret: str | None = option_field(
        type=OBJECT_NAME, default=None, help="Secret of `create-database` to rotate, instead of `accounts`."
    )
    keep_old: bool | None = option_field(
        type=click.BOOL,
        default=None,
        help="Keep the previous password of root or an application until a run with `discard-old`. If this is empty, "
        "only an application's is kept. Set it to false after a leak.",
    )


@dataclass(frozen=True)
class RotateCredentialsOutputs:
    summary: str = parameter("The result, the plan of a dry run, or the reasons for a refusal.", is_global=True)
    next_command: str = parameter("The command that continues the rotation, if one is needed.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    actions: Sequence[tuple[Rotation, Action]]
    warnings: Sequence[str]
    absent: Sequence[str]


class RotateCredentials(Change[RotateCredentialsOptions, RotateCredentialsOutputs, _Found]):
    """The rotation of the selected accounts. Each method first checks what is still missing."""

    declaration = RUNBOOK

    def __init__(self, options: RotateCredentialsOptions) -> None:
        super().__init__(options)
        self.logins: dict[str, str] = {}  # The passwords that must still work after the old ones were discarded.
        self.lines: list[str] = []
        self.next_command = ""

    @cached_property
    def servers(self) -> Servers:
        return Servers(self.kube, self.resource, self.options.timeout_seconds)

    def plan(self) -> Plan[_Found]:
        options = self.options
        accounts = _selected_accounts(options)
        servers = self.servers
        if self.interrupted and OPERATOR in accounts and options.trust != SECRET:
            goal, deadline = "all members are ONLINE", now() + options.timeout_seconds
            wait_until(self.handle.with_credentials(servers.login), _members_missing, what=goal, deadline=deadline)
        snapshot = read_settled_cluster(self.handle.with_credentials(servers.login))
        reasons = _cluster_refusals(snapshot)
        if reasons or self.lock_refusals():  # Another run may be changing the accounts.
            return Plan(refusals=reasons)
        routers = self.resource.router_count
        absent_pods = servers.skip_absent(snapshot.topology)
        absent = ", ".join(absent_pods)
        advice: list[Advice] = []
        chosen = []
        for account in accounts:
            rotation, differences = _survey(self.kube, snapshot, servers, account, options.keep_old)
            action = rules.choose_action(rotation, self.workflow, options.discard_old, options.trust)
            is_needed_to_rejoin = account == OPERATOR or rotation.secret.user == servers.login.user
            if absent and is_needed_to_rejoin and action in (Action.GENERATE, Action.RESUME, Action.UNDECIDED):
                reasons.append(f"{absent} would miss a new {account} password, and could then not be made to rejoin")
                why = f"{absent} must be ONLINE before the {account} password is replaced."
                advice.append(submit("repair-cluster", why, cluster=self.cluster, dry_run=False))
            if refused := differences or rules.refusals(rotation, action):
                reasons += refused
                advice += [] if differences else rules.remedies(rotation, action, self.resource)
            if account == ROUTER and (rotation.has_old or action is not Action.DISCARD):
                must_work = action is Action.GENERATE and rotation.is_in_sync
                reasons += _router_refusals(snapshot, servers, must_work, options.allow_outage)
            chosen.append((rotation, action))
        if reasons == [ONLY_ROUTER]:
            why = "Allow the restart of the only Router. Clients cannot connect until it is back."
            advice.append(shared.resubmit(RUNBOOK.name, options, why, Risk.DOWNTIME, allow_outage=True))
        if reasons:
            return Plan(refusals=reasons, advice=advice)
        warnings = _kept_volume_warnings(self.kube, self.resource) if OPERATOR in accounts else []
        actions = [rules.describe(rotation, action, routers) for rotation, action in chosen]
        actions += [f"{absent}: copy the passwords there, outside replication."] if absent else []
        log("plan-made", plan="\n".join(numbered(actions)), dry_run=self.dry_run)
        scope = [phrase for rotation, action in chosen for phrase in rules.scope(rotation, action, routers)]
        found = _Found(actions=chosen, warnings=warnings, absent=absent_pods)
        return Plan(found=found, actions=actions, scope=scope, warnings=warnings, may_grow="the number of Routers")

    def refusal(self, plan: Plan[_Found], outputs: object) -> StepError:
        """Put the reasons into the summary even if the run is not dry."""
        return Refused.because(plan.reasons, self.outputs(self.describe_refusal(plan), plan.found), plan.advice)

    def apply(self, found: _Found) -> None:
        self.lines += [line for warning in found.warnings for line in wrapped(warning)]
        for rotation, action in found.actions:
            self.lines += wrapped(self._rotate(rotation, action))

    def verify(self, found: _Found) -> None:
        for user, password in self.logins.items():
            self.servers.verify_login(user, password)

    def conclude(self, found: _Found) -> None:
        if self.workflow and (own := take_offered()):
            # The rest of an incident is more urgent than the old password.
            offer(*remaining_advice(RUNBOOK.name, vars(self.options)), *own)
        if found.absent:
            self._reach_absent_servers(found)

    def _reach_absent_servers(self, found: _Found) -> None:
        secrets = [rotation.secret for rotation, _ in found.actions]
        users = [secret.user for secret in secrets]
        users += [ARCHIVER] if any(secret.account == ROOT for secret in secrets) else []
        if failures := copy_passwords(self.handle.with_credentials(self.servers.login), found.absent, users):
            why = "If a server answers again but cannot rejoin, this ends all previous passwords, also there."
            later = [replace(discard_advice(self.resource, secret.account), reason=why) for secret in secrets]
            error = not_everywhere(self.cluster, "the previous passwords may still work", failures, later)
            self.lines += wrapped(str(error))
            raise error

    def outputs(self, summary: str, found: _Found | None) -> RotateCredentialsOutputs:
        return RotateCredentialsOutputs(summary=summary or "\n".join(self.lines), next_command=self.next_command)

    def _rotate(self, rotation: Rotation, action: Action) -> str:  # noqa: C901
        """Carry out the plan for one account, and return its line of the summary."""
        secret = rotation.secret
        if action is Action.DISCARD:
            if not rotation.has_old:
                return f"{rotation.names}: there is no old password."
            self._discard(rotation, secret.password)
            return f"{rotation.names}: the old password is discarded."
        password = secret.pending if action is Action.RESUME else secret.password
        if action is Action.GENERATE:
            password = new_password()
            store_pending(self.kube, secret, password)
        elif action is Action.APPLY and secret.is_writable:
            # The password stays the same. This only records the run, so that a retry does not start another rotation.
            publish(self.kube, secret, password, self.workflow)
        self.servers.add_password(secret.user, password)
        self.servers.verify_login(secret.user, password)
        waiting = _clusters_without(self.kube, self.resource, secret.user, password) if rotation.sharing else []
        if waiting:
            trust = SECRET if action is Action.APPLY else NEITHER
            self.next_command = rules.command(waiting[0], self.kube.namespace, ROOT, trust=trust)
            why = f"{waiting[0]} shares Secret {secret.name}, and does not have the password yet."
            offer(rotation_advice(self.kube.cluster(waiting[0]), ROOT, why, trust=trust))
        if waiting and password != secret.password:
            return (
                f"{rotation.names}: not finished. Secret {secret.name} keeps the old password until the new one "
                f"also works on {', '.join(waiting)}."
            )
        if action in (Action.GENERATE, Action.RESUME):
            publish(self.kube, read_secret(self.kube, self.resource, secret.account), password, self.workflow)
            log("password-published", secret=secret.name)
            result = f"{rotation.names}: the new password is in Secret {secret.name}."
        else:
            result = f"{rotation.names}: MySQL accepts the password that Secret {secret.name} already had."
        if rotation.keeps_old:
            return f"{result} {self._advice(secret.account, waiting)}"
        if action is not Action.FINISH or rotation.has_old:
            self._discard(rotation, password)
        if action is Action.FINISH and secret.rotated_by != self.workflow:
            result += " This run only finished an earlier rotation."
        return f"{result} MySQL's previous one is discarded.{self._advice_for_others(rotation, action, waiting)}"

    def _advice(self, account: str, waiting: Sequence[str]) -> str:
        if waiting:
            return f"It does not work on {', '.join(waiting)} yet."
        self.next_command = rules.command(self.cluster, self.kube.namespace, account, discard=True)
        sharing = _sharing(self.kube, self.resource) if account == ROOT else []
        offer(*(discard_advice(each, account) for each in [self.resource, *sharing]))
        return "MySQL's previous one still works."

    def _advice_for_others(self, rotation: Rotation, action: Action, waiting: Sequence[str]) -> str:
        """The runs on the clusters that share a Secret had to keep the password that it had until now."""
        if waiting:
            return f" The Secret's password does not work on {', '.join(waiting)} yet."
        if not rotation.sharing or action is Action.APPLY:
            return ""
        self.next_command = rules.command(rotation.sharing[0], self.kube.namespace, ROOT, discard=True)
        offer(*(discard_advice(each, ROOT) for each in _sharing(self.kube, self.resource)))
        return f" It still works on {', '.join(rotation.sharing)}."

    def _discard(self, rotation: Rotation, password: str) -> None:
        """Move the cluster's own clients to the new password, and discard the old one."""
        secret = rotation.secret
        is_in_sync = rotation.is_in_sync or not self.options.discard_old
        if secret.account == ROUTER:
            if "routers" not in self.held.lock.previous_state:
                self.held.save({"routers": [Meta(pod).uid for pod in self.handle.routers()]})
            outdated = self.held.lock.previous_state["routers"]
            restart_routers(self.kube, self.resource, outdated, self.servers.login, self.servers.seconds)
        elif secret.account == OPERATOR or not self.options.discard_old:
            for _ in poll(GRACE_SECONDS, interval=1):
                pass
        if secret.account == ROOT and is_in_sync:
            # The old password would still give access to the binary log, through the password derived from it.
            archiver = account_for(replace(self.servers.login, password=password), self.resource.uid)
            self.servers.replace_password(ARCHIVER, archiver.password)
        if read_secret(self.kube, self.resource, secret.account).password != password:
            raise StepError(
                f"Secret {secret.name} was changed during the rotation, so the old password was kept. Run this "
                "runbook again."
            )
        self.servers.discard_old(secret.user)
        if not secret.has_unknown_clients or is_in_sync:
            self.logins[secret.user] = password


@step(RUNBOOK.name, "change")
def rotate_credentials(options: RotateCredentialsOptions) -> RotateCredentialsOutputs:
    """Change the passwords of root, the operator and the Routers. MySQL accepts both passwords during the change."""
    return RotateCredentials(options).run()


def _selected_accounts(options: RotateCredentialsOptions) -> list[str]:
    if bool(options.accounts) == bool(options.secret):
        raise BadParameters("Set either accounts (root, operator, router) or secret (from create-database).")
    if options.keep_old and options.discard_old:
        raise BadParameters("keep-old and discard-old contradict each other. Set only one of them.")
    return rules.parse_accounts(options.accounts) if options.accounts else [f"{APPLICATION}{options.secret}"]


def _kept_volume_warnings(kube: Kube, cluster: Cluster) -> list[str]:
    return [
        f"The unused volume {claim} keeps the previous passwords. Its server can rejoin if you add it with "
        "scale-cluster, but not if you raise spec.instances yourself."
        for claim in kept_claims(kube, cluster)
    ]


def _members_missing(snapshot: ClusterSnapshot) -> str:
    topology = snapshot.topology
    return "" if topology.is_whole and not topology.unreachable else topology.summary()


def _cluster_refusals(snapshot: ClusterSnapshot) -> list[str]:
    name = snapshot.cluster.name
    is_rejected = any(isinstance(error, AccessDenied) for error in snapshot.topology.unreachable.values())
    if is_rejected and not snapshot.topology.views:
        return [
            "MySQL rejects the passwords in the Secrets of both root and the operator; store the password that MySQL "
            f"has for root as rootPassword in Secret {snapshot.cluster.root_secret}, then run this runbook again"
        ]
    if snapshot.topology.primary is None or snapshot.topology.primary.pod not in snapshot.topology.views:
        return [f"passwords can be changed only in a group with one primary ({snapshot.topology.summary()})"]
    if snapshot.cluster_set.clusters > 1:
        return [
            f"{name} is in a ClusterSet with other clusters, whose Secrets would not receive the replicated "
            "passwords; change the passwords and the Secrets of all its clusters by hand"
        ]
    return snapshot.pending.reasons()


def _router_refusals(snapshot: ClusterSnapshot, servers: Servers, must_work: bool, allow_outage: bool) -> list[str]:
    if snapshot.cluster.router_count == 1 and not allow_outage:
        return [ONLY_ROUTER]
    if not must_work:
        return []  # An unfinished rotation or a changed password may be the reason why a Router does not work.
    problems = {name_of(pod): router_problem(pod, servers.login) for pod in snapshot.routers}
    return [f"Router {name} {problem}; run check-cluster" for name, problem in problems.items() if problem]


def _survey(
    kube: Kube, snapshot: ClusterSnapshot, servers: Servers, account: str, keep_old: bool | None
) -> tuple[Rotation, list[str]]:
    """Return the facts about an account, and refusals for hosts that differ between servers or are not its own."""
    cluster = snapshot.cluster
    secret = read_secret(kube, cluster, account)
    stored = servers.read(secret.user)
    assert snapshot.topology.primary is not None
    primary = snapshot.topology.primary.pod
    hosts = {pod: ", ".join(f"{each} ({each.plugin})" for each in found) or "none" for pod, found in stored.items()}
    differences = [
        f"the accounts named {secret.user} differ: {pod} has {own}, and {primary} has {hosts[primary]}; correct the "
        "accounts, or run rebuild-member"
        for pod, own in hosts.items()
        if own != hosts[primary]
    ]
    if account.startswith(APPLICATION):
        with primary_session(ClusterHandle(kube, cluster.name, servers.login)) as connection:
            differences += [
                f"the Secret of {secret.user} is {each.secret}; rotate that one"
                if each.secret
                else f"{secret.user}@{each.host}, which create-database did not create, would change too; rename it"
                for each in read_accounts(connection, secret.user)
                if each.secret != secret.name
            ]
    sharing = [other.name for other in _sharing(kube, cluster)] if account == ROOT else []
    is_pending_elsewhere = False
    if sharing and secret.pending:
        is_pending_elsewhere = _clusters_without(kube, cluster, secret.user, secret.pending) != sharing
    keeps_old = rules.keeps_old(account, keep_old)
    return Rotation(cluster.name, secret, stored[primary], sharing, is_pending_elsewhere, keeps_old), differences


def _sharing(kube: Kube, cluster: Cluster) -> list[Cluster]:
    others = (other for other in kube.clusters() if other.name != cluster.name and not other.is_being_deleted)
    return [other for other in others if other.spec.get("secretName") == cluster.root_secret]


def _clusters_without(kube: Kube, cluster: Cluster, user: str, password: str) -> list[str]:
    """Return the clusters that share the root Secret and are not known to have the password in their group."""

    def has_password(other: Cluster) -> bool:
        try:
            servers = Servers(kube, other, seconds=0)
            servers.skip_absent(topology := read_topology(ClusterHandle(kube, other.name, servers.login)))
            stored = servers.read(user)
        except StepError as error:
            log("warning-given", message=f"Cannot read the accounts of {other.name}: {error}")
            return False
        complete = topology.quorum and bool(stored) and all(stored.values())
        return complete and all(matches(each.current, password) for found in stored.values() for each in found)

    return [other.name for other in _sharing(kube, cluster) if not has_password(other)]
