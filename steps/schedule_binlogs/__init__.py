"""Schedule `schedule-binlogs`: an archiver, and a backup to recover from, for each cluster that has opted in."""
