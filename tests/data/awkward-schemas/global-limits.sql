-- limits that production servers set for all clients; run on the cluster that is restored into
SET GLOBAL sql_safe_updates=1;
SET GLOBAL max_execution_time=20;
-- right: the restore's sessions set both for themselves, as the backup's do with max_execution_time
