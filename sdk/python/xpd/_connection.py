"""HTTP requests to one address, on non-blocking sockets.

http.client blocks, so it could neither wait for two nodes at once nor limit the total time of a request without extra threads.
Here a request is a generator that yields whenever it has to wait for its socket. http.client still parses the responses.
"""

# getaddrinfo would import this codec in a sender thread. A fork during that import would deadlock the child.
import encodings.idna  # noqa: F401
import http.client
import io
import ipaddress
import os
import socket
import ssl
import threading
import time
from collections import deque
from concurrent.futures import Future
from contextlib import suppress
from selectors import EVENT_READ, EVENT_WRITE
from typing import Any, Callable, Generator, Mapping, NamedTuple, Optional, TypeVar, Union, cast
from urllib.parse import quote, urlsplit

from . import _uwsgi as uwsgi
from ._operation import Wait
from ._site_term import SITE_TERM_HEADER, SiteTerm

T = TypeVar("T")
Steps = Generator[Wait, None, T]

MAX_IDLE_CONNECTIONS = 32
MAX_IDLE_TIME = 30.0  # seconds; shorter than the time after which nodes, load balancers and NAT gateways drop a connection
MAX_RESPONSE_BYTES = 16 << 20


class Response(NamedTuple):
    status: int
    body: bytes
    has_retry_after: bool
    keep_alive: bool
    site_term: str


class Address:
    """A validated address: http://HOST:PORT, https://HOST:PORT or unix:PATH."""

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        if "@" in parts.netloc:
            raise ValueError("an address must not contain a user name or password: pass the token option instead")
        self.url = url
        self.socket_path = parts.path if parts.scheme == "unix" and not parts.netloc else ""
        if not self.socket_path and (parts.scheme not in ("http", "https") or not parts.hostname):
            raise ValueError(f"the address {url!r} is invalid: use http://HOST:PORT, https://HOST:PORT or unix:/PATH")
        self.uses_tls = parts.scheme == "https"
        self.host = parts.hostname or "localhost"
        self.ip = _parse_ip(self.host)
        self.port = parts.port or (443 if self.uses_tls else 80)
        self.host_header = parts.netloc or "localhost"
        self.prefix = "" if self.socket_path else quote(parts.path.rstrip("/"), safe="/%")

    def format_request(self, path: str, headers: Mapping[str, str], body: bytes) -> bytes:
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items() if value)
        return (
            f"POST {self.prefix}{path} HTTP/1.1\r\nHost: {self.host_header}\r\nUser-Agent: xpd-python\r\n{lines}"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        ).encode() + body

    def protects_token(self) -> bool:
        return self.uses_tls or self.host == "localhost" or self.ip is not None and self.ip.is_loopback


def _parse_ip(host: str) -> Union[ipaddress.IPv4Address, ipaddress.IPv6Address, None]:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


class TLSContext:
    """An SSLContext that follows monkey patching. gevent replaces the class in a worker, and an earlier context then fails."""

    def __init__(self, ca_file: Union[str, "os.PathLike[str]", None]) -> None:
        self._ca_file = os.path.abspath(ca_file) if ca_file else None
        self._context, self._class = ssl.create_default_context(cafile=self._ca_file), ssl.SSLContext

    def wrap_socket(self, sock: socket.socket, host: str) -> ssl.SSLSocket:
        if self._class is not ssl.SSLContext:
            self._context, self._class = ssl.create_default_context(cafile=self._ca_file), ssl.SSLContext
        return self._context.wrap_socket(sock, server_hostname=host, do_handshake_on_connect=False)


class Pool:
    """The idle connections to one address. The pool needs no lock, because the operations of a deque are atomic."""

    def __init__(self, address: Address, tls: Optional[TLSContext], site_term: SiteTerm) -> None:
        self.address = address
        self.avoid_until = 0.0  # until this time, other addresses are tried first
        self._tls = tls if address.uses_tls else None
        self._site_term = site_term  # shared with the other pools
        self._idle: deque[tuple[socket.socket, float]] = deque()

    def post(self, path: str, headers: Mapping[str, str], build_body: Callable[[], bytes]) -> Steps[Response]:
        """Send a request and return the response. Closing the generator cancels the request."""
        def format_request() -> bytes:
            return self.address.format_request(path, {**headers, SITE_TERM_HEADER: self._site_term.header}, build_body())

        sock = self._take_idle()
        if sock:
            try:
                return (yield from self._exchange(sock, format_request()))
            except (OSError, http.client.HTTPException):
                self.close_idle()  # The server closed the idle connection. Every request is idempotent, so send it again.
        sock = yield from self._connect()
        return (yield from self._exchange(sock, format_request()))

    def close_idle(self) -> None:
        while sock := self._take_idle():
            sock.close()

    def _take_idle(self) -> Optional[socket.socket]:
        while True:
            try:
                sock, idle_since = self._idle.pop()
            except IndexError:
                return None
            if time.monotonic() - idle_since < MAX_IDLE_TIME:
                return sock
            sock.close()

    def _connect(self) -> Steps[socket.socket]:
        if self.address.socket_path:
            return (yield from self._connect_to(socket.AF_UNIX, self.address.socket_path))
        *others, last = yield from _resolve(self.address)
        for family, _, _, _, target in others:
            try:
                return (yield from self._connect_to(family, target))
            except ssl.SSLError:
                raise
            except OSError:
                pass  # For example, localhost resolves to ::1 first, but the node listens on 127.0.0.1.
        return (yield from self._connect_to(last[0], last[4]))

    def _connect_to(self, family: int, target: Any) -> Steps[socket.socket]:
        sock = socket.socket(family, socket.SOCK_STREAM)
        try:
            sock.setblocking(False)
            if not self.address.socket_path:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                sock.connect(target)
            except BlockingIOError:
                yield sock, EVENT_WRITE
                if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    raise OSError(code, os.strerror(code)) from None
            if self._tls:
                sock = self._tls.wrap_socket(sock, self.address.host)
                yield from _when_ready(sock, EVENT_READ, sock.do_handshake)
            return sock
        except BaseException:
            sock.close()
            raise

    def _exchange(self, sock: socket.socket, request: bytes) -> Steps[Response]:
        response = None
        try:
            unsent = memoryview(request)
            while unsent:
                count = yield from _when_ready(sock, EVENT_WRITE, lambda: sock.send(unsent))
                unsent = unsent[count:]
            received = b""
            while response is None:
                yield sock, EVENT_READ  # Always yield, so that an endless response cannot outlast the timeout.
                chunk = yield from _when_ready(sock, EVENT_READ, lambda: sock.recv(1 << 16))
                received += chunk
                response = _parse_response(received, at_end=not chunk)
                if response is None and (not chunk or len(received) > MAX_RESPONSE_BYTES):
                    raise ConnectionError("the response is too large" if chunk else "the server closed the connection")
            self._site_term.observe(response.site_term)
            return response
        finally:
            if response and response.keep_alive and len(self._idle) < MAX_IDLE_CONNECTIONS:
                self._idle.append((sock, time.monotonic()))
            else:
                sock.close()


def _resolve(address: Address) -> Steps[list[Any]]:
    """Return the result of getaddrinfo. A DNS lookup runs in a thread, so that it neither outlasts the timeout nor blocks an event loop."""
    def look_up() -> list[Any]:
        return socket.getaddrinfo(address.host, address.port, socket.AF_UNSPEC, socket.SOCK_STREAM)  # eventlet renames the keywords

    if address.ip or address.host == "localhost" or uwsgi.is_master():
        return look_up()
    result: Future[list[Any]] = Future()
    reader, writer = socket.socketpair()

    def look_up_and_signal() -> None:
        try:
            result.set_result(look_up())
        except Exception as error:
            result.set_exception(error)
        with writer, suppress(OSError):
            writer.shutdown(socket.SHUT_WR)  # Closing is not enough, because a forked child may have a copy of the socket.

    with reader:
        try:
            threading.Thread(target=look_up_and_signal, name="xpd-dns", daemon=True).start()
        except RuntimeError:  # Python 3.12 starts no thread in an atexit handler.
            look_up_and_signal()
        yield reader, EVENT_READ
    return result.result()


def _when_ready(sock: socket.socket, event: int, operation: Callable[[], T]) -> Steps[T]:
    """Repeat a socket operation until it no longer would block."""
    while True:
        try:
            return operation()
        except ssl.SSLWantReadError:
            needed = EVENT_READ
        except ssl.SSLWantWriteError:
            needed = EVENT_WRITE
        except BlockingIOError:
            needed = event
        yield sock, needed


class _ReceivedBytes(io.BytesIO):
    """Stands in for the socket from which http.client reads a response."""

    def makefile(self, mode: str) -> io.BytesIO:
        return self


def _parse_response(received: bytes, at_end: bool) -> Optional[Response]:
    """Return the response, or None if the response is still incomplete."""
    if b"\r\n\r\n" not in received:
        return None
    response = http.client.HTTPResponse(cast(socket.socket, _ReceivedBytes(received)))
    response.begin()
    if response.length is None and not (received.endswith(b"\r\n\r\n") if response.chunked else at_end):
        return None
    site_term = response.headers.get(SITE_TERM_HEADER, "")
    try:
        return Response(response.status, response.read(), "Retry-After" in response.headers, not response.will_close, site_term)
    except http.client.IncompleteRead:
        return None
