"""What `tiphys binlogs` does: search the binlog archive, describe it, and export it."""
