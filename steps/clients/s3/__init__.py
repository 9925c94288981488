"""S3 client for the backup bucket. Its callers can rely on the following, whatever the server answers.

Listings
    A listing has each key after its start key once, in key order. Only the last page is shorter than its limit. An
    ETag may be empty, and is not a checksum. A start key or a limit needs a prefix under which no folder's name begins
    with another's, because MinIO and SeaweedFS misplace `a-b/` beside `a/`.
Writes
    The server checks a digest of each write. Of several `put_new` calls for one key, exactly one content wins.
Deletions
    Deleting a missing object or aborting a missing upload succeeds.
Open uploads
    Each has a time that is never earlier than its real start. If the server cannot list or abort them, they are left to
    its own cleanup, without an error.
Errors
    Every failure is a `StepError`. `retry.translate_errors` lists the subclasses on which callers can decide.
"""
