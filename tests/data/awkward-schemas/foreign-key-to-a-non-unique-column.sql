-- as schemas have it that were made before MySQL 8.4 (Magento, Shopware, Northwind samples): the server keeps such keys after an upgrade
SET restrict_fk_on_non_standard_key=OFF;
CREATE DATABASE offers; USE offers;
CREATE TABLE price (list INT, item INT, amount INT, PRIMARY KEY (list, item));
CREATE TABLE offer (id INT PRIMARY KEY, list INT, CONSTRAINT of_list FOREIGN KEY (list) REFERENCES price (list));
INSERT INTO price VALUES (1,1,5),(1,2,6); INSERT INTO offer VALUES (1,1);
-- right: backup and restore give both tables back with the foreign key (the session sets restrict_fk_on_non_standard_key=OFF, as it does for other modes)
