-- MySQL 9.7 with its default strict sql_mode. Old rows hold text that is no number; a virtual column is added later.
CREATE DATABASE products; USE products;
CREATE TABLE product (id INT PRIMARY KEY, size VARCHAR(20));
INSERT INTO product VALUES (1,'12 cm'),(2,''),(3,'7');
ALTER TABLE product ADD n INT AS (CAST(size AS UNSIGNED)) VIRTUAL;
SELECT * FROM product;
-- right: after backup and restore the same three rows, n = 12, 0, 7
