CREATE DATABASE s; USE s; CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t VALUES (1,1),(2,5); ANALYZE TABLE t UPDATE HISTOGRAM ON a WITH 16 BUCKETS;
-- right: information_schema.COLUMN_STATISTICS lists t.a after a restore, or the page says that histograms have to be made again
