CREATE EVENT sys.tiphys_join_guard ON SCHEDULE EVERY 1 SECOND COMMENT 'Tiphys join guard 26a29c61b363' DO BEGIN
  DECLARE recovering, protected, tagged, covered TEXT;
  DECLARE ends_tagged BOOLEAN;
  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END;
  SET SESSION autocommit = ON, lock_wait_timeout = 1;
  IF GET_LOCK('tiphys.join_guard', 0) THEN
    SET protected = '';
    WHILE @@global.event_scheduler = 'ON' AND NOT @@global.super_read_only
      AND EXISTS (SELECT COUNT(*) FROM performance_schema.replication_group_members HAVING SUM(member_id = @@server_uuid AND member_state = 'ONLINE' AND member_role = 'PRIMARY') AND 2 * SUM(member_state <> 'UNREACHABLE') > COUNT(*)) AND (SELECT MAX(group_name) FROM performance_schema.replication_connection_status WHERE channel_name = 'group_replication_applier') = '8a94f357-aab4-11df-86ab-c80aa9420000'
      AND (SELECT event_comment FROM information_schema.events WHERE event_schema = 'sys' AND event_name = 'tiphys_join_guard' AND status = 'ENABLED') = 'Tiphys join guard 26a29c61b363' DO
      SET recovering = (SELECT COALESCE(GROUP_CONCAT(member_id), '') FROM performance_schema.replication_group_members WHERE member_state = 'RECOVERING');
      SET tagged = REGEXP_REPLACE(COALESCE(REGEXP_SUBSTR(@@global.gtid_executed, '8a94f357-aab4-11df-86ab-c80aa9420000[^,]*'), ''), '^8a94f357-aab4-11df-86ab-c80aa9420000(:[0-9-]+)*', '');
      SET ends_tagged = COALESCE((SELECT MAX(last_conflict_free_transaction) FROM performance_schema.replication_group_member_stats WHERE member_id = @@server_uuid) LIKE '8a94f357-aab4-11df-86ab-c80aa9420000:%:%', FALSE);
      SET covered = COALESCE(covered, IF(ends_tagged, '', tagged));
      IF tagged = covered THEN
        SET protected = recovering;
      ELSEIF EXISTS (SELECT 1 FROM performance_schema.replication_group_members WHERE member_state = 'RECOVERING' AND NOT LOCATE(member_id, protected)) THEN
        SET covered = IF(ends_tagged, covered, tagged);
      ELSEIF NOT EXISTS (SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED' AND lock_status = 'GRANTED') THEN
        DROP VIEW IF EXISTS tiphys.join_guard;
        SET covered = tagged;
      END IF;
      DO SLEEP(0.05);
    END WHILE;
  END IF;
END
