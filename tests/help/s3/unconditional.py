"""A bucket that behaves as if its server ignored or rejected If-None-Match."""

from botocore.exceptions import ClientError

from steps.clients.s3.bucket import Bucket


def client_error(status, code, message=""):
    response = {"Error": {"Code": code, "Message": message}, "ResponseMetadata": {"HTTPStatusCode": status}}
    return ClientError(response, "PutObject")


class Unconditional:
    """A client that drops or rejects the header, and calls `before` ahead of each request."""

    def __init__(self, client, answer=None, before=lambda: None):
        self.client, self.answer, self.before = client, answer, before

    def __getattr__(self, name):
        def call(*positional, **arguments):
            self.before()
            if arguments.pop("IfNoneMatch", None) and self.answer:
                raise client_error(*self.answer)
            return getattr(self.client, name)(*positional, **arguments)

        return call


def unconditional(bucket, **options):
    return Bucket(Unconditional(bucket.client, **options), bucket.name)
