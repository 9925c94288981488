"""The set-resources runbook, which changes the CPU, the memory and the buffer pool of all servers."""
