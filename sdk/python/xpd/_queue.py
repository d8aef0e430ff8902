"""The bounded queues from which background threads send events, exposures and merges."""

import itertools
import logging
import threading
import time
from collections import OrderedDict
from dataclasses import dataclass
from typing import Callable, Optional

from . import _uwsgi as uwsgi
from ._errors import RejectedError, ThrottledLog
from ._transport import MAX_BACKOFF, MIN_BACKOFF, add_jitter

MAX_ENTRY_BYTES = 64_000
MAX_BATCH_BYTES = 500_000  # half of a node's limit
REQUEST_TIMEOUT = 20.0  # seconds; longer than a node waits for a new primary
IDLE_TIME = 10.0  # seconds after which an idle thread exits
INLINE_PAUSE = 10.0  # seconds for which add does not wait again, after xpd has not responded in time

CONFLICT = "conflict"  # xpd has received a merge and keeps its IDs separate, which is not a loss

# Sends a batch within a timeout. For each entry, the result has the reason for which xpd rejected the entry, CONFLICT or None.
Send = Callable[[list[bytes], float], list[Optional[str]]]


@dataclass
class _Entry:
    number: int
    text: bytes
    on_loss: Optional[Callable[[], object]]
    in_flight: bool = False


class Queue:
    """Keeps each entry until xpd has stored it or has rejected its content.

    Threads start on demand and send at once. Entries that arrive during a request form the next batch. Where uWSGI allows no sender
    threads, `add` sends from the caller's thread, for at most `inline_timeout` seconds. Where uWSGI allows no flush at exit, `add`
    waits equally long for the delivery. With `max_threads=1`, xpd receives the entries in order, whichever thread sends them.
    """

    def __init__(
        self, kind: str, send: Send, log: ThrottledLog, *, capacity: int, batch_size: int, max_threads: int, inline_timeout: float,
    ) -> None:
        self.sent = 0
        self.lost = 0
        self.conflicts = 0
        self._kind, self._send, self._log = kind, send, log
        self._capacity, self._batch_size, self._max_threads = capacity, batch_size, max_threads
        self._inline_timeout, self._inline_paused_until = inline_timeout, 0.0
        lock = threading.RLock()  # reentrant, because a signal handler may call close
        self._has_work, self._has_progress = threading.Condition(lock), threading.Condition(lock)
        self._entries: OrderedDict[int, _Entry] = OrderedDict()
        self._next_number = 0
        self._threads = 0
        self._closed = False
        self._first_discarded: Optional[int] = None  # the number of the oldest entry that close discarded
        self._backoff = MIN_BACKOFF
        self._last_error = "no response"

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, text: bytes, on_loss: Optional[Callable[[], object]] = None) -> bool:
        with self._has_work:
            if self._closed:
                cause = "the client is closed"
            elif len(text) > MAX_ENTRY_BYTES:
                cause = f"the size exceeds {MAX_ENTRY_BYTES} bytes"
            elif len(self._entries) >= self._capacity:
                cause = f"the queue is full with {self._capacity} entries: call flush regularly in a batch job, or raise queue_size"
            else:
                cause = ""
                self._entries[self._next_number] = _Entry(self._next_number, text, on_loss)
                self._next_number += 1
        if cause:
            if on_loss:
                on_loss()
            self.record_loss("refused", cause)
        if uwsgi.allows_sender_threads():
            self._wake_thread()
        if not uwsgi.allows_sender_threads() or uwsgi.skips_exit_handlers():
            self._send_inline()
        return not cause

    def add_all(self, other: "Queue") -> None:
        """Add the entries of the parent process's queue. This method does not take that queue's lock, which a fork may have copied."""
        for entry in list(other._entries.values()):
            self.add(entry.text)

    def record_loss(self, topic: str, cause: str, count: int = 1) -> None:
        with self._has_work:
            self.lost += count
        self._log.warn(f"{self._kind} {topic}", f"lost {count} {self._kind}(s), {self.lost} in total: {cause}", logging.ERROR)

    def record_conflict(self) -> None:
        with self._has_work:
            self.conflicts += 1
        self._log.warn(CONFLICT, f"xpd kept the IDs of a queued merge separate, as on a shared device ({self.conflicts} in total)")

    def flush(self, deadline: float) -> bool:
        """Wait until the entries that are queued now have left the queue, and report whether that happened before the deadline."""
        end = self._next_number
        while True:
            with self._has_progress:
                if next(iter(self._entries), end) >= end:
                    return self._first_discarded is None or self._first_discarded >= end
                remaining = deadline - time.monotonic()
                if remaining <= 0:
                    return False
                batch = [] if self._threads else self._take_batch()
                if not batch:
                    self._has_progress.wait(min(remaining, IDLE_TIME))
            if batch:  # No thread could be started, so send from the caller's thread.
                pause = self._deliver(batch, min(remaining, REQUEST_TIMEOUT))
                time.sleep(max(0, min(pause, deadline - time.monotonic())))

    def close(self) -> None:
        """Stop the threads, and count the remaining entries as lost."""
        with self._has_work:
            self._closed, count = True, len(self._entries)
            self._first_discarded = next(iter(self._entries), self._first_discarded)
            self._entries.clear()
            self._has_work.notify_all()
            self._has_progress.notify_all()
        if count:
            self.record_loss("closed", f"xpd had not confirmed them at shutdown: {self._last_error}", count)

    def _wake_thread(self) -> None:
        with self._has_work:
            self._has_work.notify()
            if self._threads >= min(self._max_threads, len(self._entries)):
                return
            try:
                threading.Thread(target=self._run_thread, name=f"xpd-{self._kind}s", daemon=True).start()
                self._threads += 1
            except RuntimeError:
                pass  # Python 3.12 starts no thread in an atexit handler. flush sends the entries instead.

    def _send_inline(self) -> None:
        now = time.monotonic()
        if now >= self._inline_paused_until and not self.flush(now + self._inline_timeout):
            self._inline_paused_until = time.monotonic() + INLINE_PAUSE

    def _run_thread(self) -> None:
        while True:
            with self._has_work:
                batch = self._take_batch()
                if not batch and not self._closed:
                    self._has_work.wait_for(lambda: self._closed or self._can_send(), IDLE_TIME)
                    batch = self._take_batch()
                if not batch:
                    self._threads -= 1
                    return
            if pause := self._deliver(batch, REQUEST_TIMEOUT):
                time.sleep(pause)

    def _can_send(self) -> bool:
        candidates = itertools.islice(self._entries.values(), 1 if self._max_threads == 1 else None)
        return any(not entry.in_flight for entry in candidates)

    def _take_batch(self) -> list[_Entry]:
        if not self._can_send():
            return []
        batch, size = [], 0
        for entry in itertools.islice((e for e in self._entries.values() if not e.in_flight), self._batch_size):
            size += len(entry.text)
            if size > MAX_BATCH_BYTES:
                break
            entry.in_flight = True
            batch.append(entry)
        return batch

    def _deliver(self, batch: list[_Entry], timeout: float) -> float:
        """Send a batch, and return the pause before the next batch. After a failure, the entries stay queued."""
        try:
            self._send_or_split(batch, timeout)
            self._backoff = MIN_BACKOFF
            return 0
        except Exception as error:  # No error may end the thread, or the queue would never drain.
            self._last_error = str(error)
            self._backoff = min(2 * self._backoff, MAX_BACKOFF)
            self._log.warn(f"{self._kind} delivery", f"{len(self)} {self._kind}(s) stay queued and will be retried: {error}")
            return add_jitter(self._backoff)
        finally:
            with self._has_work:
                for entry in batch:
                    entry.in_flight = False
                if self._max_threads == 1:  # Another thread may be waiting for its turn.
                    self._has_work.notify()
                    self._has_progress.notify_all()

    def _send_or_split(self, batch: list[_Entry], timeout: float) -> None:
        """Send a batch. A batch that is refused because of its body is halved until the offending entry is isolated."""
        try:
            rejections = self._send([entry.text for entry in batch], timeout)
        except RejectedError as error:
            if error.status not in (400, 413, 422):
                raise
            if len(batch) > 1:
                self._send_or_split(batch[:len(batch) // 2], timeout)
                self._send_or_split(batch[len(batch) // 2:], timeout)
                return
            rejections = [str(error)]
        if len(rejections) != len(batch):
            raise ValueError(f"the response has {len(rejections)} results for {len(batch)} entries")
        for entry, rejection in zip(batch, rejections):
            if rejection == CONFLICT:
                self.record_conflict()
            elif rejection and not self._closed:
                if entry.on_loss:
                    entry.on_loss()
                self.record_loss("rejected", f"xpd rejected the {self._kind}: {rejection}")
        with self._has_progress:
            for entry, rejection in zip(batch, rejections):
                if self._entries.pop(entry.number, None) and not rejection:
                    self.sent += 1
            self._has_progress.notify_all()
