"""The accounts, images, log and unfinished work of Oracle's operator."""
