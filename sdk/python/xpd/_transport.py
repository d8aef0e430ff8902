"""Failover between addresses, with hedged requests and retries."""

import http.client
import json
import random
import time
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Callable, Optional, Sequence

from ._connection import Pool, Response, Steps
from ._errors import RejectedError, UnavailableError
from ._operation import Operation, Poll, Wait

JSON = dict[str, Any]

# All times are in seconds.
HEDGE_DELAY = 0.1  # before a request also goes to a second address
LATER_HEDGE_DELAY = 1.0  # before a third address, and before the second address for a background request
AVOID_TIME = 10.0  # for which a failed or slow address is tried last
MIN_BACKOFF = 0.02
MAX_BACKOFF = 1.0  # also the wait after a response with Retry-After
MIN_TICK = 0.005
TICKS_PER_TIMEOUT = 20
REPEATS = 2  # how often the only address gets a failed request again without a backoff

RESULT_FIELDS = {"/v1/treatments": "treatments", "/v1/exposures": "exposures", "/v1/events": "results", "/v1/aliases": "to"}


@dataclass
class Request:
    path: str
    build_body: Callable[[], bytes]  # called for each attempt, so that sent_at is current
    timeout: float
    hedge_delay: float = HEDGE_DELAY
    repeats: int = REPEATS
    retry: bool = True  # if False, the request fails as soon as every address has failed
    delay: str = ""  # the header Xpd-Delay
    respond_async: bool = False  # lets an edge spool the request; any 2xx status is then a success


@dataclass
class _Attempt:
    steps: Steps[Response]
    started: float  # on the call's stopwatch
    wait: Optional[Wait] = None


class _Stopwatch:
    """Measures the time for which the process was able to send and receive. A stall of the process must not look like an outage of xpd.

    The owner reads the stopwatch at least once per tick. A much longer gap between two readings is a stall, and counts as two ticks.
    """

    def __init__(self, timeout: float) -> None:
        self.tick = max(timeout / TICKS_PER_TIMEOUT, MIN_TICK)
        self._elapsed = 0.0
        self._last_reading = time.monotonic()

    def read(self) -> float:
        now = time.monotonic()
        self._elapsed += min(now - self._last_reading, 2 * self.tick)
        self._last_reading = now
        return self._elapsed


class Call:
    """One request, sent to the addresses in order until an address completes or rejects it.

    A hung node looks like a node that is waiting for a new primary. A slow attempt is therefore not cancelled: the request also goes to
    the next address, and the first response wins.

    A single address may belong to a load balancer, where a new connection can reach another edge. That address therefore gets a failed
    request again at once, whatever Retry-After says.
    """

    def __init__(self, pools: Sequence[Pool], token: str, request: Request) -> None:
        self._pools, self._request = pools, request
        self._headers = {"Authorization": token and f"Bearer {token}", "Xpd-Delay": request.delay}
        if request.respond_async:
            self._headers["Prefer"] = "respond-async"
        self.responder: Optional[Pool] = None  # the address that completed the request
        self._hedge_delay = min(request.hedge_delay, request.timeout / 3)
        self._stopwatch = _Stopwatch(request.timeout)
        self._next_start = 0.0  # on the stopwatch
        self._untried: list[Pool] = []  # the addresses that this round has not tried yet
        self._attempts: dict[Pool, _Attempt] = {}
        self._failures: dict[Pool, str] = {}
        self._backoff = MIN_BACKOFF
        self._repeats = request.repeats if len(pools) == 1 else 0

    def send(self) -> Operation[JSON]:
        """Return the response, or raise RejectedError or UnavailableError."""
        try:
            while True:
                for pool in self._start_attempt() or (yield from self._wait()):
                    if (result := self._advance(pool)) is not None:
                        return result
                if self._stopwatch.read() >= self._request.timeout or not (self._request.retry or self._untried or self._attempts):
                    self._failures.update((pool, f"no response in {self._request.timeout:g} s") for pool in self._attempts)
                    causes = "; ".join(f"{pool.address.url}: {cause}" for pool, cause in self._failures.items())
                    raise UnavailableError(f"no xpd address is available ({causes})")
        except OSError as error:  # from the selector, for example because the process has no free file descriptor
            raise UnavailableError(f"cannot wait for a response: {error}") from error
        finally:
            for pool, attempt in self._attempts.items():
                attempt.steps.close()
                if self._stopwatch.read() - attempt.started >= self._hedge_delay:
                    pool.avoid_until = time.monotonic() + AVOID_TIME

    def _start_attempt(self) -> list[Pool]:
        """Start the next attempt if one is due, and return its address."""
        now, elapsed = time.monotonic(), self._stopwatch.read()
        if elapsed < self._next_start:
            return []
        if not self._untried:
            self._untried = sorted((p for p in self._pools if p not in self._attempts), key=lambda p: max(p.avoid_until, now))
        self._next_start = elapsed + (LATER_HEDGE_DELAY if self._attempts else self._hedge_delay)
        if not self._untried:
            return []
        pool = self._untried.pop(0)
        self._attempts[pool] = _Attempt(pool.post(self._request.path, self._headers, self._request.build_body), elapsed)
        return [pool]

    def _wait(self) -> Operation[list[Pool]]:
        """Wait for at most one tick, until the next attempt is due or attempts can continue. Return the addresses of those attempts."""
        remaining = min(self._next_start, self._request.timeout) - self._stopwatch.read()
        pools = {attempt.wait: pool for pool, attempt in self._attempts.items() if attempt.wait}
        ready = yield Poll(list(pools), max(0, min(remaining, self._stopwatch.tick)))
        return [pools[wait] for wait in ready]

    def _advance(self, pool: Pool) -> Optional[JSON]:
        attempt = self._attempts[pool]
        try:
            attempt.wait = next(attempt.steps)
        except StopIteration as finished:
            response = finished.value
        except (OSError, ValueError, http.client.HTTPException) as error:
            del self._attempts[pool]
            self._record_failure(pool, str(error) or type(error).__name__)
            return None
        else:
            return None
        del self._attempts[pool]
        return self._interpret(pool, response)

    def _interpret(self, pool: Pool, response: Response) -> Optional[JSON]:
        """Return the result of a successful response, raise a final refusal, or record a failure that another address may not have."""
        status, body = response.status, _decode_object(response.body)
        has_result = status == 200 and body.get(RESULT_FIELDS[self._request.path]) is not None
        if has_result or self._request.respond_async and 200 <= status < 300:
            pool.avoid_until, self.responder = 0.0, pool
            return body
        from_xpd = str(body.get("type")).startswith("/problems/")
        details = [body.get(name) for name in ("title", "field", "detail")] if from_xpd else [repr(response.body[:100])]
        message = ": ".join(str(part) for part in (f"HTTP {status}", *details) if part)
        if status in (401, 403):  # This node may not have loaded a new token yet.
            pool.avoid_until = time.monotonic() + AVOID_TIME
        if status == 413 or from_xpd and 400 <= status < 500 and status not in (408, 429):
            raise RejectedError(message, status, body["type"] if from_xpd else "")
        if status < 500:
            self._repeats = 0
        if response.has_retry_after and not self._repeats:
            self._backoff = MAX_BACKOFF
        self._record_failure(pool, message)
        return None

    def _record_failure(self, pool: Pool, cause: str) -> None:
        self._failures[pool] = cause
        pool.avoid_until = time.monotonic() + AVOID_TIME
        self._next_start = self._stopwatch.read()
        if self._repeats:
            self._repeats -= 1
            self._untried.append(pool)
            pool.close_idle()
        if not self._untried:
            self._next_start += add_jitter(self._backoff)
            self._backoff = min(2 * self._backoff, MAX_BACKOFF)


def send_request(pools: Sequence[Pool], token: str, request: Request) -> Operation[JSON]:
    """Return the response of a Call. If an offline edge could not enroll the unit, briefly try the other addresses too."""
    call = Call(pools, token, request)
    response = yield from call.send()
    if _is_from_offline_edge(response) and (others := [p for p in pools if p is not call.responder and p.avoid_until <= time.monotonic()]):
        with suppress(RejectedError, UnavailableError):
            other = yield from send_request(others, token, replace(request, timeout=request.timeout / 4, retry=False))
            return response if _is_from_offline_edge(other) else other
    return response


def _is_from_offline_edge(response: JSON) -> bool:
    return any(t["reason"] == "lease_ended" for t in response.get("treatments", ()))


def add_jitter(delay: float) -> float:
    return delay * random.SystemRandom().uniform(0.875, 1.125)  # leaves the application's seeded generator alone


def _decode_object(text: bytes) -> JSON:
    try:
        value = json.loads(text)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
