"""Plans recoveries from an incomplete copy of a bucket, and follows the command that an error suggests."""

import shlex

from steps.backups.binlogs.replay.plan import RecoveryTarget
from steps.backups.recovery.target import find_plan, parse_target


def plan_restore(bucket, cluster, backup="latest", **target):
    return find_plan(bucket, backup, cluster, "tiphys", RecoveryTarget(**target), into="copy")


def advised_parameters(error):
    """Return the parameters of the restore command at the end of an error message."""
    *options, wait = shlex.split(str(error).partition("tiphys submit restore ")[2])
    assert set(options[::2]) == {"-p"} and wait == "--wait", error
    return dict(option.split("=", 1) for option in options[1::2])


def advised_plan(bucket, parameters):
    """Plan the recovery that the parameters describe. Return None if they restore only a backup."""
    target = parse_target(*map(parameters.get, ("until", "until-gtid", "before-gtid", "skip-gtid")))
    cluster = parameters["cluster"]
    return target and find_plan(bucket, parameters["backup"], cluster, "tiphys", target, into=cluster)
