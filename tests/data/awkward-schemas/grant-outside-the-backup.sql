-- a grant on one table of a schema that the nightly backup leaves out (exclude=store_logs.*)
CREATE DATABASE store_logs; CREATE DATABASE store_shop; CREATE TABLE store_logs.audit (id INT PRIMARY KEY); CREATE TABLE store_shop.orders (id INT PRIMARY KEY); INSERT INTO store_shop.orders VALUES (1);
CREATE USER store_app IDENTIFIED BY 'app-pass-1'; GRANT SELECT ON store_shop.* TO store_app; GRANT INSERT ON store_logs.audit TO store_app;
-- right: restore brings the rows, and the accounts with the grants that can be given; it tells which one cannot, and ends as done
