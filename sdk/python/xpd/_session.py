"""The state that a client has in one process: connections, queues and the circuit breaker."""

import atexit
import json
import os
import sys
import threading
import time
import weakref
from dataclasses import dataclass, field
from functools import partial
from typing import Optional

from . import _uwsgi as uwsgi
from ._breaker import Breaker
from ._connection import Address, Pool, TLSContext
from ._encoding import encode_json, format_microseconds, format_now
from ._errors import RejectedError, ThrottledLog, logger
from ._exposure_cache import ExposureCache
from ._operation import Operation, run
from ._queue import CONFLICT, Queue
from ._site_term import SiteTerm
from ._transport import JSON, LATER_HEDGE_DELAY, Request, send_request
from ._treatments import Treatment
from ._units import Unit

FLUSH_TIMEOUT = 5.0  # seconds

_BackgroundRequest = partial(Request, hedge_delay=LATER_HEDGE_DELAY, repeats=0, retry=False)  # The queue retries the request.


@dataclass
class Settings:
    addresses: list[Address]
    tls: Optional[TLSContext]
    timeout: float
    queue_size: int
    token: str = field(default="", repr=False)


class Session:
    """A forked child gets a new session, because it has none of the parent's threads and must not share the parent's sockets."""

    def __init__(self, settings: Settings) -> None:
        self.log = ThrottledLog()
        create_queue = partial(Queue, log=self.log, capacity=settings.queue_size, inline_timeout=settings.timeout)
        # Events have one thread, because older nodes order a purchase and its correction by their arrival.
        self.events = create_queue("event", self._send_events, batch_size=400, max_threads=1)
        self.exposures = create_queue("exposure", self._send_exposure, batch_size=1, max_threads=8)
        # Merges have one thread, because a shared device belongs to its first user.
        self.merges = create_queue("merge", self._send_merge, batch_size=1, max_threads=1)
        self.queues = (self.events, self.exposures, self.merges)
        self._is_uwsgi_master = uwsgi.is_master()
        self._settings = settings
        self._process = identify_process()
        self._site_term = SiteTerm()
        self._pools = [Pool(address, settings.tls, self._site_term) for address in settings.addresses]
        self._lock = threading.RLock()
        self._last_stamp = 0  # in microseconds
        self._exposed = ExposureCache()
        self._breaker = Breaker()
        self._closed = False
        _sessions.add(self)
        if "multiprocessing.util" in sys.modules:  # A multiprocessing child runs these finalizers, but no atexit handlers.
            sys.modules["multiprocessing.util"].Finalize(self, _close_at_exit, args=(weakref.ref(self),), exitpriority=0)

    def inherit_state(self, ancestor: "Session") -> None:
        """Take over the site term, and the queues of uWSGI's master, which never retries. xpd ignores the duplicates."""
        self._site_term.observe(ancestor._site_term.header)
        if ancestor is not self and ancestor._is_uwsgi_master:
            for queue, inherited in zip(self.queues, ancestor.queues):
                queue.add_all(inherited)

    def post(self, request: Request) -> Operation[JSON]:
        try:
            response = yield from send_request(self._pools, self._settings.token, request)
        finally:
            if self._closed:
                self._close_connections()
        for warning in response.get("warnings") or ():
            self.log.warn(request.path, f"{request.path} returned a warning: {warning}")
        return response

    def fetch_treatments(self, request: JSON) -> Operation[JSON]:
        """Request treatments through the circuit breaker."""
        body, timeout = encode_json(request), self._settings.timeout
        flags = repr(request["flags"]) if request.get("flags") and not request.get("experiments") else ""
        return self._breaker.call(flags, timeout, lambda retry: self.post(Request("/v1/treatments", lambda: body, timeout, retry=retry)))

    def add_event(self, event: JSON) -> bool:
        """Queue an event with its creation stamp, which tells xpd the order of events that pass through different queues."""
        return self.events.add(encode_json({**event, "created_at": self._create_stamp()}))

    def add_merge(self, anonymous: Unit, account: Unit) -> bool:
        return self.merges.add(encode_json({"from": anonymous._asdict(), "to": account._asdict(), "merged_at": self._create_stamp()}))

    def add_exposure(self, unit: Unit, treatment: Treatment) -> bool:
        """Queue an exposure, unless the same exposure was queued recently."""
        if not self._exposed.add(unit, treatment):
            return True
        exposure: JSON = {"unit": unit._asdict(), "experiments": [treatment.experiment], "exposed_at": format_now()}
        exposure["runs"] = {treatment.experiment: treatment.run}
        return self.exposures.add(encode_json(exposure), on_loss=partial(self._exposed.forget, unit, treatment.experiment))

    def flush(self, timeout: float) -> bool:
        deadline = time.monotonic() + timeout
        return all([queue.flush(deadline) for queue in self.queues])

    def close(self, timeout: float) -> bool:
        flushed = self.flush(timeout)
        for queue in self.queues:
            queue.close()
        if not self._closed and any(queue.lost for queue in self.queues):
            merges = f", and {self.merges.lost} merge(s)" if self.merges.lost else ""
            logger.error("xpd: this client lost %d event(s) and %d exposure(s)%s", self.events.lost, self.exposures.lost, merges)
        self._closed = True
        self._close_connections()
        return flushed

    def _create_stamp(self) -> str:
        """Return the current time. Each result is later than the previous result."""
        with self._lock:
            stamp = self._last_stamp = max(time.time_ns() // 1000, self._last_stamp + 1)
        return format_microseconds(stamp)

    def _close_connections(self) -> None:
        for pool in self._pools:
            pool.close_idle()

    def _send_events(self, batch: list[bytes], timeout: float) -> list[Optional[str]]:
        def post_events(events: list[bytes]) -> list[JSON]:
            return list(self._post_with_sent_at("/v1/events", b'{"events":[%s]}' % b",".join(events), timeout)["results"])

        results = post_events(batch)
        # Older nodes and edges reject the stamp, which is the last member. Behind a load balancer, the next request may reach a newer node.
        if refused := [i for i, r in enumerate(results) if r.get("field") == f"events[{i}].created_at"]:
            for i, result in zip(refused, post_events([batch[i].rpartition(b',"created_at":')[0] + b"}" for i in refused])):
                results[i] = result
        return [f"{r.get('field')}: {r.get('reason')}" if r["result"] == "rejected" else None for r in results]

    def _send_exposure(self, batch: list[bytes], timeout: float) -> list[Optional[str]]:
        try:
            response = self._post_with_sent_at("/v1/exposures", batch[0], timeout)
        except RejectedError as error:
            if error.type != "/problems/unknown-field":  # Older nodes and edges reject the runs, which are the last member.
                raise
            response = self._post_with_sent_at("/v1/exposures", batch[0].rpartition(b',"runs":')[0] + b"}", timeout)
        (result,) = response["exposures"]
        if result.get("pending"):  # xpd keeps the exposure until the assignment arrives, which may never happen.
            self._exposed.forget(Unit(**json.loads(batch[0])["unit"]), result["experiment"])
            return [None]
        return [f"{result['experiment']}: {result['result']}" if result["result"] in ("not_assigned", "unknown_experiment") else None]

    def _send_merge(self, batch: list[bytes], timeout: float) -> list[Optional[str]]:
        def post(body: bytes) -> list[Optional[str]]:
            try:
                run(self.post(_BackgroundRequest("/v1/aliases", lambda: body, timeout, respond_async=True)))
            except RejectedError as error:
                if error.status != 409:
                    raise
                return [CONFLICT]
            return [None]

        try:
            return post(batch[0])
        except RejectedError as error:
            if error.type != "/problems/unknown-field":  # Older nodes and edges reject the time, which is the last member.
                raise
        return post(batch[0].rpartition(b',"merged_at":')[0] + b"}")

    def _post_with_sent_at(self, path: str, body: bytes, timeout: float) -> JSON:
        """Add the current time to a JSON object and send it. xpd uses sent_at to correct the timestamps of a host with a wrong clock."""
        def build_body() -> bytes:
            return b'%s,"sent_at":"%s"}' % (body[:-1], format_now().encode())

        def post(delay: str) -> JSON:
            return run(self.post(_BackgroundRequest(path, build_body, timeout, delay=delay)))

        began = time.monotonic()
        try:
            return post("unknown")
        except RejectedError as error:
            if error.type != "/problems/delayed":
                raise
        # Only the sender can tell whether the request was slow or the clock is behind.
        return post(str(round((time.monotonic() - began) * 1000)))


_sessions: "weakref.WeakSet[Session]" = weakref.WeakSet()
_fork_count = 0


def identify_process() -> tuple[int, int]:
    """The PID detects forks that skip Python's hooks, as uWSGI's do. The count detects a PID that an ancestor also had."""
    return os.getpid(), _fork_count


def _count_fork() -> None:
    global _fork_count
    _fork_count += 1


def _close_at_exit(reference: "weakref.ref[Session]") -> None:
    if (session := reference()) and session._process == identify_process():
        session.close(FLUSH_TIMEOUT)


@atexit.register
def _close_sessions() -> None:
    for session in list(_sessions):
        _close_at_exit(weakref.ref(session))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_count_fork)
