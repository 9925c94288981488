"""Health checks for check-cluster, one module per subject. Data collection is separate from evaluation."""
