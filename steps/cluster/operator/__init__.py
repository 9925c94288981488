"""What Oracle's operator creates and does: its accounts, images, log and unfinished work."""
