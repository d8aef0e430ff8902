"""Runs an operation in a blocking call or on an asyncio event loop.

An operation is a generator that yields whenever it has to wait, so Client and AsyncClient share everything except the waiting.
"""

import asyncio
import selectors
import socket
import time
from contextlib import ExitStack, closing
from typing import Generator, NamedTuple, Optional, TypeVar, cast

T = TypeVar("T")
Wait = tuple[socket.socket, int]  # a socket, and the selector event to wait for


class Poll(NamedTuple):
    """Suspends an operation until a socket is ready, for at most `timeout` seconds. The operation receives the ready sockets."""

    waits: list[Wait]
    timeout: float


Operation = Generator[Poll, list[Wait], T]


def run(operation: Operation[T]) -> T:
    with closing(operation):
        try:
            poll = next(operation)
            while True:
                try:
                    ready = _wait(poll)
                except OSError as error:
                    poll = operation.throw(error)
                else:
                    poll = operation.send(ready)
        except StopIteration as finished:
            return cast(T, finished.value)


async def run_async(operation: Operation[T]) -> T:
    """Like run. Cancelling the task closes the operation."""
    with closing(operation):
        try:
            poll = next(operation)
            while True:
                try:
                    ready = await _wait_async(poll)
                except OSError as error:
                    poll = operation.throw(error)
                else:
                    poll = operation.send(ready)
        except StopIteration as finished:
            return cast(T, finished.value)


def _wait(poll: Poll) -> list[Wait]:
    if not poll.waits:
        time.sleep(poll.timeout)
        return []
    with selectors.DefaultSelector() as selector:
        for wait in poll.waits:
            selector.register(*wait, wait)
        return [key.data for key, _ in selector.select(poll.timeout)]


async def _wait_async(poll: Poll) -> list[Wait]:
    loop = asyncio.get_running_loop()
    ready: set[Optional[Wait]] = set()
    woken = asyncio.Event()

    def wake(wait: Optional[Wait]) -> None:
        ready.add(wait)
        woken.set()

    with ExitStack() as cleanup:
        cleanup.callback(loop.call_later(poll.timeout, wake, None).cancel)
        for wait in poll.waits:
            descriptor, is_read = wait[0].fileno(), wait[1] == selectors.EVENT_READ
            (loop.add_reader if is_read else loop.add_writer)(descriptor, wake, wait)
            cleanup.callback(loop.remove_reader if is_read else loop.remove_writer, descriptor)
        await woken.wait()
    return [wait for wait in poll.waits if wait in ready]
