"""Connects to PostgreSQL and redis."""

from contextlib import closing, contextmanager
from pathlib import Path

import psycopg2
import redis

queue = redis.Redis("redis", socket_timeout=15)


@contextmanager
def transaction():
    """Yields a cursor, and commits unless there is an exception."""
    password = Path("/run/secrets/db_password").read_text()
    connection = psycopg2.connect(host="db", user="app", password=password, connect_timeout=10)
    with closing(connection), connection, connection.cursor() as cursor:
        yield cursor
