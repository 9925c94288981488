"""Queries about the schemas of a server."""

READ_ONLY_SCHEMAS = "SELECT schema_name FROM information_schema.schemata_extensions WHERE options LIKE '%READ ONLY=1%'"
