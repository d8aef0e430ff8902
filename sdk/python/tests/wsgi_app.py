"""A WSGI application that uses the SDK while it loads, and in each request. wsgi_servers.py runs the application."""

import os
from typing import Any, Callable

import xpd

client = xpd.Client(os.environ["TEST_XPD_URL"], timeout=float(os.environ["TEST_XPD_TIMEOUT"]))


def application(environ: dict[str, Any], start_response: Callable[[str, list[tuple[str, str]]], object]) -> list[bytes]:
    user = environ["QUERY_STRING"]
    client.flag(user, "button", "blue")
    client.track(user, "visit")
    client.alias(user, "barrier", timeout=60)  # The test responds when every worker has arrived here.
    start_response("200 OK", [])
    return [str(os.getpid()).encode()]


client.flag("startup", "button", "blue")
client.track("startup", "visit")
