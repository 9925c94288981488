"""The binlog archive, and the analysis and replay of its transactions."""
