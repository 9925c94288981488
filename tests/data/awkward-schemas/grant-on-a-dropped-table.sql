-- a grant on a table that was dropped later: the server keeps such grants
CREATE DATABASE reports; CREATE TABLE reports.report (id INT PRIMARY KEY); CREATE TABLE reports.t (id INT PRIMARY KEY); INSERT INTO reports.t VALUES (1);
CREATE USER reports_app IDENTIFIED BY 'app-pass-1'; GRANT SELECT ON reports.report TO reports_app; DROP TABLE reports.report;
-- right: a grant on a table that is gone holds up nothing
