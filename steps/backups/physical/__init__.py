"""Physical backups: recording, storing, serving and unpacking the stream of MySQL's clone plugin."""
