"""Plans recoveries from an incomplete copy of a bucket, and follows the command that an error suggests."""

from steps.backups.binlogs.recovery_plan import RecoveryTarget
from steps.backups.recovery.target import find_plan, parse_target
from tests.help.advice import parse_command


def plan_restore(bucket, cluster, backup="latest", **target):
    return find_plan(bucket, backup, cluster, "tiphys", RecoveryTarget(**target), into="copy", kube=None, location=None)


def advised_parameters(error):
    """Return the parameters of the restore command at the end of an error message."""
    return parse_command("".join(str(error).partition("tiphys submit restore ")[1:]))[1].parameters


def advised_plan(bucket, parameters):
    """Plan the recovery that the parameters describe. Return None if they restore only a backup."""
    target = parse_target(*map(parameters.get, ("until", "until-gtid", "before-gtid", "skip-gtid")))
    cluster = parameters["cluster"]
    return target and find_plan(
        bucket, parameters["backup"], cluster, "tiphys", target, into=cluster, kube=None, location=None
    )
