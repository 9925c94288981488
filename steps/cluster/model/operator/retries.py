"""The times at which Oracle's operator looks at a new server pod, until its sidecar has configured it.

Since 26.7, the delay doubles after each attempt (`_pod_create_retry_delay` in operator_cluster.py). Older operators
always wait for the first delay, so the limits here also hold for them.
"""

FIRST_DELAY_SECONDS = 30.0
LONGEST_DELAY_SECONDS = 300.0
_JITTER = 0.1


def latest_attempt(configured_at: float) -> float:
    """Return the time by which the operator has looked at a configured pod.

    Both times are seconds since the pod's creation.
    """
    delay = FIRST_DELAY_SECONDS
    attempt = delay
    while attempt * (1 - _JITTER) < configured_at:
        delay = min(2 * delay, LONGEST_DELAY_SECONDS)
        attempt += delay
    return min(attempt * (1 + _JITTER), configured_at + delay * (1 + _JITTER))
