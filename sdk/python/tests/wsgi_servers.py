"""The SDK under real uWSGI and Gunicorn. These tests need Debian's packages, so they run only by name: -m unittest tests.wsgi_servers."""

import http.client
import os
import signal
import socket
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Callable, Iterator

from .server import JSON, LONG_TIMEOUT, Reply, Server, TestCase, problem

WORKERS = 4
USERS = {f"user{i}" for i in range(WORKERS)}

# Both servers inherit the listening socket as their standard input.
UWSGI = f"uwsgi_python3 --protocol http --socket fd://0 --processes {WORKERS} --need-app --module tests.wsgi_app"
GUNICORN = f"gunicorn --bind fd://0 --workers {WORKERS} --timeout 0 tests.wsgi_app"


class WSGIServerTest(TestCase):
    def test_uwsgi(self) -> None:
        for options in ("--master --enable-threads", "--master --enable-threads --lazy-apps", "--enable-threads", "--master"):
            with self.subTest(options):
                self.check_server(f"{UWSGI} {options}")

    def test_gunicorn(self) -> None:
        for options in ("", "--preload"):
            with self.subTest(options):
                self.check_server(f"{GUNICORN} {options}")

    def test_uwsgi_workers_send_what_the_master_could_not_send(self) -> None:
        self.check_server(f"{UWSGI} --master --enable-threads", starts_in_outage=True)

    def check_server(self, command: str, starts_in_outage: bool = False) -> None:
        """Every worker serves one user. All events and exposures arrive while the workers are idle."""
        all_workers = threading.Barrier(WORKERS)
        is_down = starts_in_outage

        def respond(path: str, body: JSON) -> Reply:
            nonlocal is_down
            if path == "/v1/aliases":
                all_workers.wait(LONG_TIMEOUT)
                is_down = False
            return problem(503, "unavailable") if is_down and path == "/v1/events" else None

        xpd = self.serve(respond)
        with self.run_server(command, xpd.url, 2 if starts_in_outage else LONG_TIMEOUT) as port, ThreadPoolExecutor(WORKERS) as threads:
            self.assertEqual(len(set(threads.map(lambda user: visit(port, user), USERS))), WORKERS)
            self.await_users(lambda: {event["unit"]["id"] for event in xpd.events})
            self.await_users(lambda: list_exposed(xpd))

    def await_users(self, list_users: Callable[[], set[str]]) -> None:
        deadline = time.monotonic() + LONG_TIMEOUT
        while list_users() != USERS | {"startup"}:
            self.assertLess(time.monotonic(), deadline, list_users())
            time.sleep(0.02)

    @contextmanager
    def run_server(self, command: str, xpd_url: str, timeout: float) -> Iterator[int]:
        """Start a server and yield its port. After a failure, print the server's log."""
        environment = {**os.environ, "TEST_XPD_URL": xpd_url, "TEST_XPD_TIMEOUT": str(timeout), "PYTHONDONTWRITEBYTECODE": "1"}
        with socket.create_server(("127.0.0.1", 0)) as listener, tempfile.TemporaryFile("w+") as log, subprocess.Popen(
            command.split(), cwd=Path(__file__).parent.parent, env=environment, stdin=listener.fileno(), stdout=log, stderr=log,
            start_new_session=True,
        ) as process:
            try:
                yield listener.getsockname()[1]
            except Exception:
                log.seek(0)
                print(log.read())
                raise
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def visit(port: int, user: str) -> int:
    """Return the process ID of the worker that served the user."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LONG_TIMEOUT)) as connection:
        connection.request("GET", f"/?{user}")
        return int(connection.getresponse().read())


def list_exposed(xpd: Server) -> set[str]:
    return {body["unit"]["id"] for path, body in xpd.requests if path == "/v1/exposures"}
