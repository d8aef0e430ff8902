"""The circuit breaker, which keeps an outage from making every caller wait for the timeout."""

import threading
import time
from typing import Callable, TypeVar

from ._errors import RejectedError, UnavailableError
from ._operation import Operation

T = TypeVar("T")

# All times are in seconds.
BREAKER_INTERVAL = 1.0  # between trial requests while the circuit breaker is open
FAILURE_TIME = 60.0  # after which a failure is forgotten
FAILED_FLAGS_SIZE = 10_000


class Breaker:
    """Opens when a request for treatments fails, and then lets only trial requests through.

    A node serves most flags without its database. A request for only flags therefore bypasses the breaker, unless the previous request
    for the same flags failed. The success of such a request says nothing about the database, so it does not close the breaker.
    """

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._last_response = 0.0
        self._next_trial = 0.0  # zero while the circuit breaker is closed
        self._failed_until: dict[str, float] = {}  # by the flags of a request

    def call(self, flags: str, timeout: float, send: Callable[[bool], Operation[T]]) -> Operation[T]:
        """Return send(retry), or raise UnavailableError. `flags` identifies a request for only flags, and is otherwise empty."""
        began = time.monotonic()
        with self._lock:
            is_open = self._next_trial > 0 and began < self._next_trial + FAILURE_TIME
            is_guarded = not flags or began < self._failed_until.get(flags, 0)
            if is_guarded and began < self._next_trial:
                raise UnavailableError("no xpd address was available for the previous request (the circuit breaker is open)")
            if is_guarded and is_open:
                self._next_trial = began + timeout + BREAKER_INTERVAL
        try:  # A cancelled request says nothing about xpd, and is not recorded.
            response = yield from send(not is_open)
        except UnavailableError:
            self._record_failure(flags, began, is_guarded)
            raise
        except RejectedError:
            self._record_response(flags, is_guarded)
            raise
        self._record_response(flags, is_guarded)
        return response

    def _record_response(self, flags: str, is_guarded: bool) -> None:
        with self._lock:
            self._failed_until.pop(flags, None)
            if is_guarded:
                self._last_response, self._next_trial = time.monotonic(), 0.0

    def _record_failure(self, flags: str, began: float, is_guarded: bool) -> None:
        with self._lock:
            now = time.monotonic()
            if len(self._failed_until) >= FAILED_FLAGS_SIZE:
                self._failed_until.clear()
            self._failed_until[flags] = now + FAILURE_TIME
            if self._last_response <= began and (is_guarded or not self._next_trial):
                self._next_trial = now + BREAKER_INTERVAL
