-- The sample data of the quickstart.
CREATE DATABASE shop;
USE shop;

CREATE TABLE customers (
  id INT AUTO_INCREMENT PRIMARY KEY,
  email VARCHAR(100) NOT NULL UNIQUE
);

CREATE TABLE orders (
  id INT AUTO_INCREMENT PRIMARY KEY,
  customer INT NOT NULL,
  total DECIMAL(10, 2) NOT NULL,
  FOREIGN KEY (customer) REFERENCES customers (id)
);

INSERT INTO customers (email) VALUES ('first@example.com'), ('second@example.com');
INSERT INTO orders (customer, total) SELECT id, 19.5 * id FROM customers ORDER BY id;
