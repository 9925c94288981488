-- A group creates these tables, though it takes no rows for them.
CREATE SCHEMA engines;
CREATE TABLE engines.cache (id INT PRIMARY KEY) ENGINE=MEMORY;
CREATE TABLE engines.legacy (id INT PRIMARY KEY) ENGINE=MyISAM;
