"""How recent a cluster's backups, verifications and binlog archive are."""
