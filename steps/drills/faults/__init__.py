"""The faults that a drill can inject. Each defines its preconditions, how to inject it and how to verify its effect."""
