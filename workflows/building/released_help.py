"""The help text of each metric as it was first released. The templates must keep emitting these texts unchanged.

Argo's controller remembers the first help text of each metric until it restarts, and rejects the metric from any run
that has a different one (`matchExistingMetric` in workflow/metrics/metrics_custom.go). A reworded text would freeze the
metric after an upgrade, and in every namespace that shares a controller with another version.
"""

RELEASED_HELP = {
    "tiphys_backup_bytes": "Bytes of the last full backup in the bucket.",
    "tiphys_backup_duration_seconds": "Seconds that the last full backup took.",
    "tiphys_backup_rpo_seconds": (
        "Seconds of writes that a recovery would have lost at the last verification, with the binlog archive if any."
    ),
    "tiphys_backup_rto_seconds": (
        "Seconds from asking for a cluster to usable data, in the last verification that came so far."
    ),
    "tiphys_backup_timestamp_seconds": "When the last full backup that succeeded was begun, in seconds since 1970.",
    "tiphys_backup_verified_timestamp_seconds": (
        "When a backup was last restored and found whole, in seconds since 1970."
    ),
    "tiphys_binlog_archives_without_backup": "Binlog archives that continue no good backup.",
    "tiphys_binlog_gaps": "Gaps in binlog archives with no backup after them.",
    "tiphys_binlog_lag_seconds": "Largest lag among the namespace's binlog archives, in seconds.",
    "tiphys_binlog_schedule_timestamp_seconds": "When schedule-binlogs last succeeded, in seconds since 1970.",
    "tiphys_binlog_stale_archives": "Binlog archives that are missing, unreadable, or two minutes overdue.",
    "tiphys_cluster_findings": "Findings of the last check-cluster, by severity.",
    "tiphys_cluster_health": "Worst finding of the last check-cluster: 0 ok, 1 warning, 2 critical.",
    "tiphys_cluster_members_online": "Members that were ONLINE at the last check-cluster.",
    "tiphys_game_day_regressions": (
        "Drills of the last game day in which writes stopped for clearly longer than before."
    ),
    "tiphys_game_day_score": "Score of the last game day, 0 to 100.",
    "tiphys_lost_writes": "Acknowledged writes that were missing after the last run that told it.",
    "tiphys_runs_total": "Runs that came to an end.",
    "tiphys_verdict_timestamp_seconds": "When a run last came to this verdict, in seconds since 1970.",
    "tiphys_verdicts_total": "Verdicts that runs came to: PASS, FAIL, INVALID or ABORTED.",
    "tiphys_write_downtime_seconds": (
        "Longest time without an acknowledged write in the last run that told it, in seconds."
    ),
    "tiphys_binlog_clusters": "Clusters that archive binlogs.",
    "tiphys_binlog_forks": "Binlog archives that forked in the last hour, or have had no backup since a fork.",
    "tiphys_check_timestamp_seconds": "Start of the last hourly check that reported its results, as a Unix timestamp.",
    "tiphys_cluster_backup_max_age_seconds": (
        "Age at which the newest backup is stale, in seconds. 0 if the cluster has no scheduled backups."
    ),
    "tiphys_cluster_backup_timestamp_seconds": (
        "Start of the newest usable backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown."
    ),
    "tiphys_cluster_checked": "1 if the last check examined the cluster, 0 if it could not.",
    "tiphys_cluster_created_timestamp_seconds": "Creation time of the cluster, as a Unix timestamp.",
    "tiphys_cluster_seen_timestamp_seconds": (
        "Time at which a check last found the cluster or its declaration, as a Unix timestamp."
    ),
    "tiphys_run_timestamp_seconds": "End of the last run with this phase, as a Unix timestamp.",
    "tiphys_schedule_timestamp_seconds": "End of the schedule's last run with this phase, as a Unix timestamp.",
    "tiphys_cluster_blocked_sessions": "Number of sessions that waited in a stall at the last check. -1 if unknown.",
    "tiphys_cluster_history_length": "Longest InnoDB history list of a member at the last check.",
    "tiphys_cluster_oldest_transaction_seconds": (
        "Age of the application's oldest open transaction at the last check, in seconds."
    ),
    "tiphys_cluster_stalls": "Number of locks and Routers that stopped clients at the last check. -1 if unknown.",
    "tiphys_mirror_lag_seconds": "Largest age of a declared mirror's data, in seconds.",
    "tiphys_mirrors_failing": "Mirrors that are behind, stopped or have a damaged source.",
    "tiphys_standby_lag_seconds": "Largest age of a standby's data beyond its delay.",
    "tiphys_standbys_failing": "Standbys that are behind, stopped or diverged.",
    "tiphys_cluster_verified_timestamp_seconds": (
        "Time of the last full PASS of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown."
    ),
    "tiphys_cluster_verification_failed_timestamp_seconds": (
        "Time of the last FAIL of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown."
    ),
    "tiphys_cluster_recovery_estimate_seconds": (
        "Estimated duration of a recovery to the present at the last check, in seconds. -1 if unknown."
    ),
}
