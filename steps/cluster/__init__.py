"""An InnoDB Cluster: its topology, health and locks, and all knowledge of Oracle's operator."""
