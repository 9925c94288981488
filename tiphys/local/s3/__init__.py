"""The S3 server of the local platform, over one folder: versitygw where the machine has it, else moto.

moto is a dependency of the package, so S3 answers within seconds. versitygw is faster and checks signatures; a
platform that stays up builds it when the machine is idle, and uses it from its next start on.
"""
