-- a table as several applications ship it (an AUTO_INCREMENT column with a plain key, no primary key); it is empty
CREATE DATABASE lib; USE lib;
CREATE TABLE message_queue (message_id INT NOT NULL AUTO_INCREMENT, content TEXT, KEY (message_id));
CREATE TABLE book (id INT PRIMARY KEY, title VARCHAR(40)); INSERT INTO book VALUES (1,'one'),(2,'two');
-- right: after backup and restore both tables are there, book with its rows
