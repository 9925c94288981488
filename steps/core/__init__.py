"""The basis of every step: declarations, errors, logs, parameters, polling and the frame of reports."""
