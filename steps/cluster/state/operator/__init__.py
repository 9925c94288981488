"""The accounts, read replicas and unfinished work of Oracle's operator."""
