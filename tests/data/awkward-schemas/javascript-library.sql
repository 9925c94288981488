CREATE DATABASE lj; CREATE TABLE lj.t (id INT PRIMARY KEY); CREATE LIBRARY lj.helpers LANGUAGE JAVASCRIPT AS 'export function f(){return 1}';
-- right: information_schema.LIBRARIES lists it after a restore, or the backup's page says that it does not
