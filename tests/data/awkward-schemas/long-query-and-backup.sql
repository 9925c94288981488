-- the table that a long query and short statements use while the backup runs
CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, n INT); INSERT INTO shop.orders VALUES (1,1),(2,2);
