"""The `step` program, which has one subcommand per step and imports each on demand."""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING, Any

import click

from steps.termination import skip_collection_at_exit

if TYPE_CHECKING:
    from steps.parameters import Parameter

COMMANDS: dict[str, tuple[str, str]] = {
    "archive-binlogs": ("steps.archive_binlogs.step:archive_binlogs", "Copy every transaction of a cluster to S3."),
    "backup": ("steps.backup.step:backup", "Back up a cluster to S3 from a consistent snapshot."),
    "check-all-clusters": (
        "steps.check_cluster.step:check_all_clusters",
        "Check the health of all clusters in a namespace.",
    ),
    "check-cluster": ("steps.check_cluster.step:check_cluster", "Check a cluster's health."),
    "decrypt-backup": ("steps.backup.decrypt:decrypt_backup", "Decrypt a backup to plain files."),
    "clone-backup": ("steps.restore.physical.step:clone_backup", "Create a cluster from a physical backup."),
    "create-copy": ("steps.restore.create_copy:create_copy", "Create a cluster with the spec of another one."),
    "deploy-cluster": ("steps.deploy_cluster.step:deploy_cluster", "Create a cluster, or update an existing one."),
    "dispatch-alerts": ("steps.alerts.dispatch_alerts:dispatch_alerts", "Start runbooks for firing alerts."),
    "dispatch-failure": ("steps.alerts.dispatch_failure:dispatch_failure", "Start a report for a failed server."),
    "drain-measure": (
        "steps.node_drain_drill.measure:drain_measure",
        "Drain a node and measure the effect on clients.",
    ),
    "drain-preflight": ("steps.node_drain_drill.preflight:drain_preflight", "Check that a node may be drained."),
    "drill-approval": ("steps.drills.approval:drill_approval", "Continue a drill if it has been approved."),
    "drill-late-report": ("steps.drills.late_report:drill_late_report", "Report on a drill that was stopped."),
    "drill-measure": (
        "steps.failover_drill.measure:drill_measure",
        "Inject a fault and measure the effect on clients.",
    ),
    "drill-preflight": ("steps.failover_drill.preflight:drill_preflight", "Check that a drill is allowed and safe."),
    "drill-report": ("steps.drills.report:drill_report", "Compute a drill's verdict and write its report."),
    "drill-undo": ("steps.undo.step:drill_undo", "Undo the changes that a drill made."),
    "drill-verify": ("steps.drills.verify:drill_verify", "Check that every member has every acknowledged write."),
    "find-backup": ("steps.restore.find_backup:find_backup", "Find the backup to restore."),
    "game-day-late-report": ("steps.game_day.report:game_day_late_report", "Report on a game day that was stopped."),
    "game-day-preflight": (
        "steps.game_day.preflight:game_day_preflight",
        "Validate a list of drills and check the cluster.",
    ),
    "game-day-report": ("steps.game_day.report:game_day_report", "Compute a game day's verdict and write its report."),
    "game-day-run": ("steps.game_day.run:game_day_run", "Run several drills in sequence."),
    "game-day-stop": ("steps.game_day.stop:game_day_stop", "Stop a game day's running drills."),
    "check-upgrade": (
        "steps.upgrade_cluster.step:check_upgrade",
        "Check whether an upgrade is safe, and show the plan.",
    ),
    "incident-report": (
        "steps.incident_report.step:incident_report",
        "Collect the evidence of a failure and report its cause.",
    ),
    "load-sample-data": ("steps.load_sample_data.step:load_sample_data", "Fill a cluster with sample rows."),
    "notify": ("steps.notify.step:notify", "Report a run's failure or waiting approval."),
    "notify-test": ("steps.notify.step:notify_test", "Send a test message to every destination."),
    "prune-backups": ("steps.prune_backups.step:prune_backups", "Delete the backups that no retention rule keeps."),
    "reap": ("steps.reap.step:reap", "Clean up after interrupted runs."),
    "rebuild-member": ("steps.rebuild_member.step:rebuild_member", "Replace a secondary's data with the group's."),
    "rebuild-preflight": ("steps.rebuild_member.step:rebuild_preflight", "Check that a member may be rebuilt."),
    "recover-preflight": ("steps.recover_table.step:recover_preflight", "Plan the recovery of tables."),
    "recover-remove": ("steps.recover_table.cleanup:recover_remove", "Remove a table recovery's temporary objects."),
    "recover-table": ("steps.recover_table.step:recover_table", "Recover tables to a point in time."),
    "release-donor": ("steps.backup.release:release_donor", "Clean up after an interrupted physical backup."),
    "restore": ("steps.restore.step:restore", "Restore a backup, or selected schemas and tables."),
    "rolling-restart": (
        "steps.rolling_restart.step:rolling_restart",
        "Restart the servers one at a time, the primary last.",
    ),
    "scale-cluster": ("steps.scale_cluster.step:scale_cluster", "Change the number of servers and routers."),
    "schedule-binlogs": ("steps.schedule_binlogs.step:schedule_binlogs", "Keep the binlog archivers running."),
    "serve-backup": ("steps.backup.unpack:serve_backup", "Let a server clone a physical backup."),
    "set-config": ("steps.set_config.step:set_config", "Set server variables on all members."),
    "set-topology": ("steps.set_topology.step:set_topology", "Switch between single-primary and multi-primary mode."),
    "start-for-clusters": (
        "steps.schedules.start_for_clusters:start_for_clusters",
        "Start a run for each cluster that has opted in.",
    ),
    "switch-primary": ("steps.switch_primary.step:switch_primary", "Make another member the primary."),
    "topology-undo": ("steps.set_topology.undo:topology_undo", "Switch back from multi-primary mode."),
    "undo-preflight": ("steps.undo_transaction.step:undo_preflight", "Plan the undo of transactions."),
    "undo-transaction": ("steps.undo_transaction.step:undo_transaction", "Reverse the row changes of transactions."),
    "unpack-backup": ("steps.backup.unpack:unpack_backup", "Turn a physical backup into a data directory."),
    "upgrade-cluster": ("steps.upgrade_cluster.step:upgrade_cluster", "Upgrade servers and Routers, one at a time."),
    "verify-checks": ("steps.verify_backup.checks:verify_checks", "Compare restored data with its backup."),
    "verify-late-report": (
        "steps.verify_backup.report:verify_late_report",
        "Report on a verification that was stopped.",
    ),
    "verify-objects": ("steps.verify_backup.objects:verify_objects", "Verify the checksum of every file in a backup."),
    "verify-prepare": ("steps.verify_backup.prepare:verify_prepare", "Select the backup and plan its verification."),
    "verify-remove": ("steps.verify_backup.scratch_cluster:verify_remove", "Remove a verification's scratch cluster."),
    "verify-replay": ("steps.verify_backup.replay:verify_replay", "Replay the binlog archive into a scratch cluster."),
    "verify-report": (
        "steps.verify_backup.report:verify_report",
        "Compute a verification's verdict and write its report.",
    ),
    "verify-restore": ("steps.verify_backup.restore:verify_restore", "Restore a backup into its scratch cluster."),
    "verify-scratch": (
        "steps.verify_backup.scratch_cluster:verify_scratch",
        "Create a verification's scratch cluster.",
    ),
}
"""Import path and one-line help of each command. The help is duplicated so that `--help` need not import the steps."""


class LazyGroup(click.Group):
    """A group that imports a command's module when that command is used."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Run the group as the process's main program."""
        skip_collection_at_exit()
        return super().__call__(*args, **kwargs)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return a step, or return None if the name is unknown."""
        if cmd_name not in COMMANDS:
            return None
        module, attribute = COMMANDS[cmd_name][0].split(":")
        command: click.Command = getattr(importlib.import_module(module), attribute)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Check the template's version before resolving the command.

        A template that is newer than this program may use commands or options that the program does not have.
        """
        from steps.declare import exit_with_error
        from steps.errors import StepError
        from steps.log import set_step
        from steps.template_version import check_template_version

        set_step(args[0])
        try:
            check_template_version()
        except StepError as error:
            exit_with_error(error)
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of steps for `--help`, without importing their modules."""
        with formatter.section("Steps"):
            formatter.write_dl([(name, COMMANDS[name][1]) for name in sorted(COMMANDS)])


@click.command(cls=LazyGroup, context_settings={"max_content_width": 100})
def main() -> None:
    """Run a step of a Tiphys runbook, in an Argo workflow or by hand.

    Outputs are written to $STEP_OUTPUTS (default /tmp/outputs). Input artifacts are read from $STEP_INPUTS (default
    /tmp/inputs). Logs are JSON lines on stderr.

    Exit codes: 0 success, 2 invalid parameters, 10 refused by a safety check, 20 verdict FAIL, 21 INVALID, 22 ABORTED,
    30 warnings found, 31 critical findings, 40 incomplete restore, 75 temporary failure.
    """


def template_options(template: dict[str, Any], *, skip_strangers: bool = False) -> dict[str, Parameter]:
    """Return the options of all steps that a WorkflowTemplate runs (``command: [step, NAME]``), by name.

    Args:
        skip_strangers: Skip steps that cannot be imported instead of raising. A template from another version may
            contain such steps.
    """
    from steps.declare import StepCommand

    options: dict[str, Parameter] = {}
    context = click.Context(main)
    for part in template["spec"].get("templates") or []:
        command = (part.get("container") or {}).get("command") or []
        if command[:1] == ["step"] and len(command) > 1:
            try:
                step = main.get_command(context, str(command[1]))
            except (ImportError, AttributeError):
                if not skip_strangers:
                    raise
                continue
            if isinstance(step, StepCommand):
                options |= {parameter.name: parameter for parameter in step.parameters}
    return options


if __name__ == "__main__":
    main()
