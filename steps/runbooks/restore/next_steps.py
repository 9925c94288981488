"""Checks a finished restore from the application's side, and gives the advice that follows from it."""

from collections.abc import Sequence
from dataclasses import replace

from steps.backups.dump_format.ddl_writer import account_literal
from steps.backups.loading.missing import MOST_NAMES
from steps.backups.loading.rows import Target
from steps.backups.restore_role import AUTO, RestoreRole, given_role
from steps.backups.restoring.load import RestoreOutputs
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.health.application_logins import judge_logins
from steps.cluster.health.finding import advice_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.application_login import ApplicationLogin, marked_accounts, read_logins
from steps.cluster.state.events import event_names, read_events
from steps.cluster.state.function_calls import missing_call_warnings
from steps.cluster.state.operator.accounts import is_internal, names_in_secrets, sql_command
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.topology import server_addresses
from steps.core.advice import Advice, Risk, manual, offer
from steps.core.log import log
from steps.core.submission import submit
from steps.core.text import join_names
from steps.orchestration.access import login_parameters, removal_advice
from steps.runbooks.restore.passwords import RestoredLogins


def conclude(
    cluster: ClusterHandle,
    primary: Target,
    outputs: RestoreOutputs,
    restored: RestoredLogins,
    *,
    is_new: bool,
    has_replayed: bool,
) -> RestoreOutputs:
    """Set the applications' passwords, offer the advice, and return the outputs with what needs attention.

    Args:
        is_new: Whether all of the application's accounts came from the backup or the binlog archive.
        has_replayed: Whether binlogs were replayed, which may have changed any account.
    """
    with primary.session() as connection:
        created = _application_accounts(cluster, connection, primary) if is_new else outputs.accounts_created
        new_users = {user for user in marked_accounts(connection) if account_literal((user, "%")) in created}
        restored.settle(connection, None if has_replayed else new_users)
        logins = read_logins(cluster, connection)
        broken_programs = missing_call_warnings(connection)
    for warning in broken_programs:
        log("warning-given", message=warning)
        offer(manual("Install the function on each member, or change its callers.", warning))
    findings = judge_logins(cluster.read(), logins)
    for finding in findings:
        log("warning-given", message=f"{finding.seen}: {finding.means}.")
    locked = [login for login in logins if login.user in restored.locked]
    rejected = [login for login in logins if login.is_rejected or not login.account.host or login in locked]
    without_secret = [login for login in logins if not login.secret and (login.user in new_users or login in locked)]
    outputs = replace(
        outputs,
        accounts_created=_shortened(created),
        accounts_skipped=_shortened(outputs.accounts_skipped),
        rejected_secrets=",".join(login.secret for login in rejected if login.secret),
    )
    offer(*advice_of(cluster.name, findings))
    if without_secret and not cluster.read().router_count:
        reason = f"create-database needs a Router, and {cluster.name} has none."
        offer(submit("scale-cluster", reason, cluster=cluster.name, routers=1))
    offer(*(_secret_advice(cluster.name, login, restored) for login in without_secret))
    offer(*_unlock_advice(cluster, primary, locked, restored))
    offer(*_event_advice(cluster, primary, outputs))
    offer(*_skipped_advice(outputs), *_drop_advice(cluster, primary, outputs))
    return outputs


def _shortened(accounts: str) -> str:
    return join_names(accounts.split(", "), MOST_NAMES)


def _application_accounts(cluster: ClusterHandle, connection: Connection, primary: Target) -> str:
    own = names_in_secrets(cluster)
    rows = query(connection, "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user ORDER BY 1, 2")
    administrators = ("root", primary.credentials.user)
    return ", ".join(
        account_literal((user, host))
        for user, host in rows
        if not is_internal(user, own) and user not in administrators
    )


def _secret_advice(cluster: str, login: ApplicationLogin, restored: RestoredLogins) -> Advice:
    """Return the advice for an account without a Secret. It does not change the account's privileges."""
    user, account = login.user, login.account
    if account.is_locked and restored.was_removed(user, account):
        return removal_advice(cluster, user, account, f"{user}@% was removed or has expired, so it is locked. Drop it.")
    if account.is_locked:
        reason = (
            f"{user}@% is locked, because it has no Secret for {cluster} and may have been removed. If it is still "
            "needed, this unlocks it, and creates a Secret with a new password."
        )
    else:
        reason = (
            f"{user}@% has no Secret for {cluster}. This creates one with a new password. The previous password works "
            "until you discard it. If the login was removed after the backup, add remove=true."
        )
    return submit("create-database", reason, cluster=cluster, **login_parameters(user, account))


def _unlock_advice(
    cluster: ClusterHandle, primary: Target, locked: Sequence[ApplicationLogin], restored: RestoredLogins
) -> list[Advice]:
    """Return the advice to unlock each login of which nothing here suggests that it was removed."""
    advice = []
    pods = _pods_at(cluster, primary)
    for login in locked if pods else ():
        if login.secret:
            reason = f"{login.user}@% is locked, although it has the password in Secret {login.secret}."
        elif restored.is_from_elsewhere and not restored.was_removed(login.user, login.account):
            reason = f"{login.user}@% has the password that it had on the source, even if it was later removed there."
        else:
            continue
        command = sql_command(cluster.namespace, pods[0], f"ALTER USER {quoted(login.user)}@`%` ACCOUNT UNLOCK")
        advice.append(manual(f"If that password should work, unlock the account on the primary:\n{command}", reason))
    return advice


def _skipped_advice(outputs: RestoreOutputs) -> list[Advice]:
    if not outputs.accounts_skipped:
        return []
    reason = (
        f"These accounts were not created, because they might get access to the cluster's other schemas: "
        f"{outputs.accounts_skipped}."
    )
    return [manual("Create the ones that you need. Their definitions are in the backup's file @.users.sql.", reason)]


def _pods_at(cluster: ClusterHandle, primary: Target) -> list[str]:
    return [pod for pod, address in server_addresses(cluster.servers()).items() if address == primary.host]


def _event_advice(cluster: ClusterHandle, primary: Target, outputs: RestoreOutputs) -> list[Advice]:
    if not outputs.disabled_events or given_role(AUTO) is RestoreRole.STANDBY:
        return []
    with primary.session() as connection:
        events = [event for event in read_events(connection) if f",{event}," in f",{outputs.disabled_events},"]
    if not (events and (pods := _pods_at(cluster, primary))):
        return []
    command = sql_command(cluster.namespace, pods[0], "; ".join(event.statement("ENABLE") for event in events))
    reason = f"These events do not run in {cluster}: {event_names(events)}. They may change or delete restored rows."
    return [manual(f"To let them run, enable them on the primary:\n{command}", reason, Risk.DATA_LOSS)]


def _drop_advice(cluster: ClusterHandle, primary: Target, outputs: RestoreOutputs) -> list[Advice]:
    pods = _pods_at(cluster, primary)
    with primary.session() as connection:
        # A name can contain a comma, so the output cannot be split.
        own = sorted(name for name in read_existing_objects(connection).schemas if f",{name}," in f",{outputs.aside},")
    if not (own and pods):
        return []
    # The old tables of one schema can refer to those of another.
    statements = ["SET foreign_key_checks = 0", *(f"DROP SCHEMA {quoted(name)}" for name in own)]
    command = sql_command(cluster.namespace, pods[0], "; ".join(statements))
    reason = (
        f"The replaced tables are in {join_names(own)}, where they use space and are backed up. They hold the only "
        "copy of any rows that were written after the backup; see the output old-rows."
    )
    return [manual(f"When you no longer need them, drop them on the primary:\n{command}", reason, Risk.DATA_LOSS)]
