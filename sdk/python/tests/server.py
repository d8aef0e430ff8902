"""A scriptable HTTP server for failures that a real node does not produce on demand. simulation/conformance uses real nodes."""

import json
import logging
import socket
import socketserver
import threading
import unittest
from http.server import BaseHTTPRequestHandler
from typing import Any, Callable, Optional, Union

import xpd

LONG_TIMEOUT = 60.0  # seconds; the timeout of everything that is expected to succeed

JSON = dict[str, Any]
# A status with a body, the chunks of a raw response after which the connection closes, or None for the normal response.
Reply = Union[tuple[int, JSON], list[bytes], None]
Script = Callable[[str, JSON], Reply]


def problem(status: int, name: str) -> Reply:
    return status, {"type": f"/problems/{name}", "title": name}


def respond_normally(path: str, body: JSON) -> JSON:
    if path.endswith("/treatments"):
        values = {"button": "green", "columns": 4, "ratio": 2.0, "new": True}
        decision = {"treatment": "green", "reason": "assigned", "run": 1, "values": values}
        return {"treatments": [{"experiment": key, **decision} for key in body.get("experiments", ["button"])], "values": values}
    if path.endswith("/exposures"):
        return {"exposures": [{"experiment": key, "result": "confirmed"} for key in body["experiments"]]}
    if path.endswith("/events"):
        return {"results": [{"result": "accepted"} for _ in body["events"]]}
    return body


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, script: Optional[Script], socket_path: str) -> None:
        self.address_family = socket.AF_UNIX if socket_path else socket.AF_INET
        address: Any = socket_path or ("127.0.0.1", 0)
        super().__init__(address, Handler)
        self.url = f"unix:{socket_path}" if socket_path else f"http://127.0.0.1:{self.server_address[1]}"
        self.script = script
        self.requests: list[tuple[str, JSON]] = []
        self.events: list[JSON] = []  # those that got the normal response
        self.authorization: Optional[str] = None  # of the latest request
        self.delays: list[str] = []  # the header Xpd-Delay of each request
        self.preferences: list[str] = []  # the header Prefer of each request
        self.site_term = ""  # the header Xpd-Site-Term of responses
        self.received_site_term = ""  # of the latest request
        self.connections = 0

    def handle_error(self, request: object, client_address: object) -> None:
        pass  # Clients cancel requests.


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    server: Server

    def handle(self) -> None:
        self.server.connections += 1
        super().handle()

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.authorization = self.headers["Authorization"]
        self.server.delays.append(self.headers.get("Xpd-Delay", ""))
        self.server.preferences.append(self.headers.get("Prefer", ""))
        self.server.received_site_term = self.headers.get("Xpd-Site-Term", "")
        self.server.requests.append((self.path, body))
        reply = self.server.script(self.path, body) if self.server.script else None
        if isinstance(reply, list):
            for chunk in reply:
                self.connection.sendall(chunk)
            self.close_connection = True
            return
        if reply is None:
            self.server.events += body.get("events", [])
        status, response = reply or (200, respond_normally(self.path, body))
        text = json.dumps(response).encode()
        term = self.server.site_term and f"Xpd-Site-Term: {self.server.site_term}\r\n"
        self.wfile.write(b"HTTP/1.1 %d X\r\n%sContent-Length: %d\r\n\r\n%s" % (status, term.encode(), len(text), text))


class TestCase(unittest.TestCase):
    """Starts servers and clients for one test, and collects the SDK's log in `logged`."""

    def setUp(self) -> None:
        self.logged: list[str] = []
        self.released = threading.Event()
        self.addCleanup(self.released.set)
        handler = _ListHandler(self.logged)
        logging.getLogger("xpd").addHandler(handler)
        self.addCleanup(logging.getLogger("xpd").removeHandler, handler)

    def serve(self, script: Optional[Script] = None, socket_path: str = "") -> Server:
        server = Server(script, socket_path)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def connect(self, *urls: str, timeout: float = LONG_TIMEOUT, **options: Any) -> xpd.Client:
        client = xpd.Client(urls, timeout=timeout, **options)
        self.addCleanup(client.close, 0)
        return client

    def hang(self, path: str, body: JSON) -> Reply:
        """A script that responds only after `released` is set."""
        self.released.wait()
        return None

    def bind_port(self, listen: bool) -> str:
        """Return HOST:PORT of a socket that refuses connections or, with `listen`, lets them hang as a frozen process does."""
        sock = socket.socket()
        self.addCleanup(sock.close)
        sock.bind(("127.0.0.1", 0))
        if listen:
            sock.listen()
        return f"127.0.0.1:{sock.getsockname()[1]}"

    def assert_logged(self, text: str, count: int = 1) -> None:
        self.assertEqual(sum(text in line for line in self.logged), count, self.logged)


class _ListHandler(logging.Handler):
    def __init__(self, lines: list[str]) -> None:
        super().__init__()
        self.lines = lines

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(record.getMessage())
