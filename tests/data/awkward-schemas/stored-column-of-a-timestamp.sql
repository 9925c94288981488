-- the application writes in its own time zone; a stored column keeps the day of a TIMESTAMP
CREATE DATABASE sales; USE sales; SET time_zone='+02:00';
CREATE TABLE sale (id INT PRIMARY KEY, at TIMESTAMP NOT NULL, amount INT, day DATE AS (DATE(at)) STORED, KEY (day));
INSERT INTO sale (id,at,amount) VALUES (1,'2026-03-02 00:30:00',10),(2,'2026-03-02 12:00:00',20),(3,'2026-03-03 01:59:59',30);
SELECT id, day FROM sale;
-- right: 1 2026-03-02, 2 2026-03-02, 3 2026-03-03 before and after; or verify-backup says that the column differs
