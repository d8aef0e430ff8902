"""Queued merges."""

import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from typing import Any
from unittest import mock

import xpd
from xpd.testing import FakeClient

from .server import JSON, LONG_TIMEOUT, Reply, Server, TestCase, problem


def list_accounts(server: Server) -> list[str]:
    return [body["to"]["id"] for path, body in server.requests if path == "/v1/aliases"]


class MergeTest(TestCase):
    def test_any_success_status_ends_the_merge(self) -> None:
        replies: list[Reply] = [None, (202, {}), [b"HTTP/1.1 204 No Content\r\n\r\n"]]
        for reply in replies:
            server, began = self.serve(lambda path, body: reply), datetime.now(timezone.utc)
            client = self.connect(server.url)
            self.assertTrue(client.queue_alias("anon", 12))
            ended = datetime.now(timezone.utc)
            self.assertTrue(client.flush(LONG_TIMEOUT))
            ((path, body),) = server.requests
            self.assertTrue(began <= datetime.fromisoformat(body.pop("merged_at")) <= ended)
            self.assertEqual((path, body), ("/v1/aliases", {"from": {"type": "user", "id": "anon"}, "to": {"type": "user", "id": "12"}}))
            self.assertEqual((server.preferences, client.stats(), self.logged), (["respond-async"], (0, 1, 0), []))

    def test_merges_outlast_an_outage_in_order(self) -> None:
        server = self.serve()
        server.script = lambda path, body: problem(503, "unavailable") if len(server.requests) <= 3 else None
        client = self.connect(server.url)
        for account in ("ann", "bob", "eve"):
            client.queue_alias("tablet", account)
        self.assertTrue(client.close(LONG_TIMEOUT))
        self.assertEqual(list_accounts(server), ["ann"] * 4 + ["bob", "eve"])
        self.assertEqual(server.requests[0], server.requests[3])

    @mock.patch("xpd._uwsgi.allows_sender_threads", lambda: False)
    def test_merge_does_not_overtake_the_request_of_another_thread(self) -> None:
        server = self.serve(lambda path, body: self.hang(path, body) if body["to"]["id"] == "ann" else None)
        client = self.connect(server.url)
        with ThreadPoolExecutor(1) as threads:
            threads.submit(client.queue_alias, "tablet", "ann")
            deadline = time.monotonic() + LONG_TIMEOUT
            while not server.requests and time.monotonic() < deadline:
                time.sleep(0.01)
            client._get_session().merges._inline_timeout = 0.1
            client.queue_alias("tablet", "bob")
            before_response = list_accounts(server)
            self.released.set()
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual((before_response, list_accounts(server)), (["ann"], ["ann", "bob"]))

    def test_conflict_is_neither_retried_nor_lost(self) -> None:
        server = self.serve(lambda path, body: problem(409, "not-joined") if body["to"]["id"] == "bob" else None)
        client = self.connect(server.url)
        client.queue_alias("tablet", "bob")
        client.queue_alias("phone", "eve")
        self.assertTrue(client.close(LONG_TIMEOUT))
        queued, sent, lost = client.stats()
        self.assertEqual((queued, sent, lost, client.stats().conflicts, list_accounts(server)), (0, 1, 0, 1, ["bob", "eve"]))
        self.assertEqual(self.logged, ["xpd: xpd kept the IDs of a queued merge separate, as on a shared device (1 in total)"])

    def test_older_node_gets_no_time(self) -> None:
        def refuse_time(path: str, body: JSON) -> Reply:
            return problem(400, "unknown-field") if "merged_at" in body else None

        client = self.connect(self.serve(refuse_time).url)
        client.queue_alias("anon", "ann")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(client.stats(), (0, 1, 0))

    def test_losses_are_counted(self) -> None:
        client = self.connect(self.serve(self.hang).url, queue_size=1)
        invalid: list[Any] = [None, "undefined", xpd.Unit("company", "acme")]
        self.assertEqual([client.queue_alias(anonymous, "ann") for anonymous in [*invalid, "a", "b"]], [False] * 3 + [True, False])
        self.assertEqual(client.stats(), (1, 0, 4))
        self.assertFalse(client.close(0))
        self.assert_logged("and 5 merge(s)")

    def test_worker_takes_over_the_merges_of_the_uwsgi_master(self) -> None:
        server = self.serve(lambda path, body: problem(503, "unavailable"))
        client = self.connect(server.url, timeout=0.01)
        with mock.patch("xpd._uwsgi.is_master", lambda: True):
            client.queue_alias("anon", "ann")
        server.script = None
        with mock.patch("xpd._base_client.identify_process"):
            self.assertTrue(client.close(LONG_TIMEOUT))
            self.assertEqual(client.stats(), (0, 1, 0))

    def test_fake(self) -> None:
        fake = FakeClient()
        fake.down = True
        self.assertEqual([fake.queue_alias("tablet", account) for account in ("ann", "ann", "bob", "")], [True, True, True, False])
        self.assertEqual(fake.aliases, {xpd.Unit("user", "tablet"): xpd.Unit("user", "ann")})
        self.assertEqual((fake.stats(), fake.stats().conflicts), ((0, 2, 1), 1))
