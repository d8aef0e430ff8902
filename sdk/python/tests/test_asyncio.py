"""AsyncClient. The other tests cover the code that AsyncClient shares with Client."""

import asyncio
import threading
import unittest
from typing import Any
from unittest import mock

import xpd
from xpd.testing import FakeAsyncClient

from .server import JSON, LONG_TIMEOUT, Reply, TestCase, problem


class AsyncClientTest(TestCase, unittest.IsolatedAsyncioTestCase):
    def connect_async(self, *urls: str, timeout: float = LONG_TIMEOUT) -> xpd.AsyncClient:
        client = xpd.AsyncClient(urls, timeout=timeout)
        self.addAsyncCleanup(client.close, 0)
        return client

    async def test_every_method(self) -> None:
        server = self.serve()
        async with self.connect_async(server.url) as client:
            self.assertEqual(await client.flag("ann", "button", "blue"), "green")
            self.assertTrue(client.expose(await client.treatment("bob", "button")))
            self.assertTrue(await client.alias("anon", "ann", timeout=LONG_TIMEOUT))
            self.assertTrue(client.track("ann", "visit"))
            self.assertTrue(await client.flush(LONG_TIMEOUT))
            server.script = lambda path, body: problem(401, "unauthorized")
            with self.assertRaises(xpd.RejectedError):
                await client.alias("anon", "bob", timeout=LONG_TIMEOUT)
        self.assertFalse(client.track("ann", "visit"))
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=3, lost=1))

    async def test_requests_are_concurrent_without_threads(self) -> None:
        all_arrived = threading.Barrier(50)

        def await_all(path: str, body: JSON) -> Reply:
            all_arrived.wait(LONG_TIMEOUT)
            return None

        client = self.connect_async(self.serve(await_all).url)
        with mock.patch.object(asyncio.get_running_loop(), "run_in_executor", side_effect=AssertionError):
            treatments = await asyncio.gather(*(client.treatment(user, f"e{user}") for user in range(50)))
        self.assertEqual([(t.experiment, t.key) for t in treatments], [(f"e{user}", "green") for user in range(50)])

    async def test_failover(self) -> None:
        client = self.connect_async("http://" + self.bind_port(listen=False), self.serve(self.hang).url, self.serve().url)
        self.assertEqual((await client.treatment("ann", "button")).key, "green")

    @mock.patch("xpd._breaker.BREAKER_INTERVAL", LONG_TIMEOUT)
    async def test_cancelled_request_does_not_affect_the_circuit_breaker(self) -> None:
        client = self.connect_async(self.serve(self.hang).url)

        async def start_request() -> "asyncio.Task[Any]":
            task = asyncio.create_task(client.treatment("ann", "button"))
            await asyncio.sleep(0)
            return task

        async def cancel(task: "asyncio.Task[Any]") -> None:
            task.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await task

        await cancel(await start_request())
        pending = await start_request()
        client._settings.timeout = 0.05
        self.assertIn("no response", str((await client.treatment("bob", "button")).error))
        await cancel(pending)
        self.assertIn("circuit breaker", str((await client.treatment("bob", "button")).error))

    async def test_fake(self) -> None:
        fake = FakeAsyncClient()
        fake.assign("button", "green", {"color": "green"})
        self.assertEqual(await fake.flag("ann", "color", "blue"), "green")
        self.assertEqual(fake.exposures, [(xpd.Unit("user", "ann"), "button")])
        fake.down = True
        with self.assertRaises(xpd.UnavailableError):
            await fake.alias("anon", "ann")
