"""Treatments, failover, timeouts and connections."""

import itertools
import json
import socket
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from typing import Any
from unittest import mock

import xpd
from xpd._connection import Address, TLSContext
from xpd._operation import run
from xpd._transport import Request

from .server import JSON, LONG_TIMEOUT, Reply, TestCase, problem, respond_normally

GREEN = json.dumps(respond_normally("/v1/treatments", {})).encode()


class TreatmentTest(TestCase):
    def test_value_has_the_type_of_the_default(self) -> None:
        treatment = self.connect(self.serve().url).treatment("ann", "button")
        self.assertEqual((treatment.key, treatment.reason, treatment.error), ("green", "assigned", None))
        cases: list[tuple[str, object, object]] = [
            ("button", "blue", "green"), ("button", 1, 1), ("button", None, "green"), ("missing", "blue", "blue"), ("columns", 3, 4),
            ("columns", 0.5, 4.0), ("columns", False, False), ("ratio", 1, 2), ("new", 7, 7), ("new", False, True),
        ]
        for name, default, want in cases:
            self.assertEqual(repr(treatment.value(name, default)), repr(want))

    def test_empty_list_of_experiments_enrolls_in_none(self) -> None:
        server = self.serve()
        self.assertEqual(list(self.connect(server.url).treatments("ann", [])), [])
        self.assertEqual(server.requests, [])

    def test_invalid_id_gets_defaults_without_a_request(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        invalid: list[Any] = [None, "", "None", True, 12.0, b"ann", "a\nb", "\ud800", "é" * 129, xpd.Unit("User", "ann")]
        for unit in invalid:
            treatment = client.treatment(unit, "button")
            self.assertEqual((treatment.value("button", "blue"), treatment.reason), ("blue", "error"))
            self.assertIsInstance(treatment.error, ValueError)
            self.assertTrue(client.expose(treatment))
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(server.requests, [])
        self.assert_logged("the unit ID must be a str, an int or a UUID, not NoneType")

    def test_unavailable_flag_gets_the_default_without_an_exposure(self) -> None:
        known = {"treatments": [{"experiment": "button", "treatment": "green", "reason": "assigned"}], "values": {"chat": True}}
        current: JSON = {"flags": [{"flag": "beta", "source": "unavailable"}], "unavailable": ["beta"]}
        older: JSON = {"flags": [{"flag": "beta", "source": "unavailable", "value": False}], "values": {"chat": True, "beta": False}}
        for response in (current, older):
            self.logged.clear()
            client = self.connect(self.serve(lambda path, body: (200, {**known, **response})).url)
            self.assertIs(client.flag("ann", "beta", True), True)
            treatments = client.treatments("ann", flags=["beta", "chat"])
            self.assertEqual((treatments.values, treatments.unavailable, treatments.error), ({"chat": True}, {"beta"}, None))
            self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=0, lost=0))
            self.assertEqual(self.logged, ["xpd: xpd cannot evaluate beta during an outage, so your defaults apply"])

    def test_flag_refuses_the_wildcard(self) -> None:
        server = self.serve()
        self.assertIs(self.connect(server.url).flag("ann", "*", False), False)
        self.assertEqual(server.requests, [])
        self.assert_logged("needs the key of one flag")

    def test_naive_datetime_attribute_is_local_time(self) -> None:
        server, naive = self.serve(), datetime(2027, 3, 1, 9)
        attributes = {"naive": naive, "list": [naive], "aware": naive.replace(tzinfo=timezone(timedelta(hours=2))), "day": naive.date()}
        self.connect(server.url).treatment("ann", "button", attributes=attributes)
        local = naive.astimezone(timezone.utc).isoformat()
        want = {"naive": local, "list": [local], "aware": "2027-03-01T09:00:00+02:00", "day": "2027-03-01"}
        self.assertEqual(server.requests[0][1]["attributes"], want)
        self.assert_logged("without a time zone")

    def test_threads_share_a_client(self) -> None:
        server = self.serve()
        client = self.connect(server.url)

        def visit(user: int) -> str:
            client.track(user, "visit")
            treatment = client.treatment(user, f"e{user}")
            client.expose(treatment)
            return treatment.reason

        with ThreadPoolExecutor(16) as threads:
            self.assertEqual(set(threads.map(visit, range(300))), {"assigned"})
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=600, lost=0))
        self.assertEqual(sorted(int(event["unit"]["id"]) for event in server.events), list(range(300)))


class FailoverTest(TestCase):
    def test_next_address_responds(self) -> None:
        replies: list[Reply] = [
            problem(503, "unavailable"), problem(429, "too-many-requests"), (404, {}), (200, {"status": "not xpd"}), [],
            [b"nonsense\r\n\r\n"], [b"HTTP/1.1 200 OK\r\nContent-Length: 9999\r\n\r\n" + GREEN],
            [b"HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\n\r\n"],
        ]
        for reply in replies:
            with self.subTest(reply=reply):
                broken = self.serve(lambda path, body: reply)
                client = self.connect("http://" + self.bind_port(listen=False), broken.url, self.serve().url)
                self.assertEqual(client.treatment("ann", "button").key, "green")

    @mock.patch("xpd._transport.AVOID_TIME", LONG_TIMEOUT)
    def test_failed_address_is_tried_last(self) -> None:
        broken = self.serve(lambda path, body: problem(503, "unavailable"))
        session = self.connect(broken.url, self.serve().url)._get_session()
        for _ in range(3):
            run(session.post(Request("/v1/treatments", lambda: b"{}", LONG_TIMEOUT, hedge_delay=LONG_TIMEOUT)))
        self.assertEqual(len(broken.requests), 1)

    def test_newest_site_term_is_repeated(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        for server.site_term, want in (("", ""), ("a/9", "a/9"), ("a/10", "a/10"), ("a/9", "a/10"), ("a/x", "a/10"), ("b/1", "b/1")):
            for _ in range(2):
                client.treatment("ann", "button")
            self.assertEqual(server.received_site_term, want)

    def test_replaced_site_receives_the_term_of_the_promoted_site(self) -> None:
        promoted, replaced = self.serve(lambda path, body: problem(503, "unavailable")), self.serve()
        promoted.site_term, replaced.site_term = "a/2", "a/1"
        session = self.connect(promoted.url, replaced.url)._get_session()
        run(session.post(Request("/v1/treatments", lambda: b"{}", LONG_TIMEOUT, hedge_delay=LONG_TIMEOUT)))
        self.assertEqual(replaced.received_site_term, "a/2")

    def test_forked_process_inherits_the_site_term(self) -> None:
        server = self.serve()
        server.site_term = "a/2"
        client = self.connect(server.url)
        client.treatment("ann", "button")
        with mock.patch("xpd._base_client.identify_process"):
            client.treatment("ann", "button")
            client.close()
        self.assertEqual(server.received_site_term, "a/2")

    def test_hung_address_is_hedged(self) -> None:
        for hung in (self.serve(self.hang).url, "https://" + self.bind_port(listen=True)):  # The second hangs in the TLS handshake.
            self.assertEqual(self.connect(hung, self.serve().url).treatment("ann", "button").key, "green")

    def test_slow_attempt_can_still_win(self) -> None:
        def release_first(path: str, body: JSON) -> Reply:
            self.released.set()
            return problem(503, "unavailable")

        slow = self.serve(self.hang)
        self.assertEqual(self.connect(slow.url, self.serve(release_first).url).treatment("ann", "button").key, "green")
        self.assertEqual(len(slow.requests), 1)

    @mock.patch("xpd._transport.MAX_BACKOFF", LONG_TIMEOUT)
    def test_only_address_gets_a_failed_request_again_on_a_new_connection(self) -> None:
        server = self.serve()
        busy = [b"HTTP/1.1 503 X\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n"]
        for failure in (busy, problem(503, "unavailable")):
            before = server.connections
            server.script = lambda path, body: failure if server.connections == before + 1 else None
            self.assertEqual(self.connect(server.url, timeout=5).treatment("ann", "button").key, "green")

    def test_repeats_at_the_only_address_are_limited(self) -> None:
        for status, want in ((503, 3), (429, 1)):
            server = self.serve(lambda path, body: problem(status, "busy"))
            request = Request("/v1/treatments", lambda: b"{}", LONG_TIMEOUT, retry=False)
            self.assertRaises(xpd.UnavailableError, run, self.connect(server.url)._get_session().post(request))
            self.assertEqual(len(server.requests), want)

    def test_rejection_is_not_retried(self) -> None:
        server = self.serve(lambda path, body: problem(401, "unauthorized"))
        error = self.connect(server.url).treatment("ann", "button").error
        assert isinstance(error, xpd.RejectedError)
        self.assertEqual((error.status, error.type, len(server.requests)), (401, "/problems/unauthorized", 1))

    def test_timeout_gives_defaults_and_opens_the_circuit_breaker(self) -> None:
        server = self.serve(self.hang)
        client = self.connect(server.url, timeout=0.2)
        with mock.patch("xpd._breaker.BREAKER_INTERVAL", LONG_TIMEOUT):
            first, second = client.treatment("ann", "button"), client.treatment("bob", "button")
        self.assertEqual(first.value("button", "blue"), "blue")
        self.assertIn(f"{server.url}: no response in 0.2 s", str(first.error))
        self.assertIn("circuit breaker", str(second.error))
        self.assert_logged("default values apply")

    def test_stall_of_the_process_is_not_a_timeout(self) -> None:
        client = self.connect(self.serve().url)
        format_request, monotonic, offset = Address.format_request, time.monotonic, 0

        def stall_and_format(address: Address, path: str, headers: dict[str, str], body: bytes) -> bytes:
            nonlocal offset
            offset += 3600
            return format_request(address, path, headers, body)

        with mock.patch.object(Address, "format_request", stall_and_format), mock.patch("time.monotonic", lambda: monotonic() + offset):
            self.assertEqual([client.treatment(user, "button").error for user in range(3)], [None] * 3)

    def test_outage_opens_the_circuit_breaker_of_a_process_that_stalls_all_the_time(self) -> None:
        client = self.connect("http://" + self.bind_port(listen=True), timeout=0.2)
        with mock.patch("time.monotonic", itertools.count(time.monotonic()).__next__), mock.patch("xpd._breaker.BREAKER_INTERVAL", 1e6):
            self.assertIn("no response", str(client.treatment("ann", "button").error))
            self.assertIn("circuit breaker", str(client.treatment("bob", "button").error))

    def test_circuit_breaker_closes_again(self) -> None:
        client = self.connect(self.serve(self.hang).url, timeout=0.2)
        self.assertIsInstance(client.treatment("ann", "button").error, xpd.UnavailableError)
        self.released.set()
        deadline = time.monotonic() + LONG_TIMEOUT
        while client.treatment("ann", "button").error:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)

    @mock.patch("xpd._breaker.BREAKER_INTERVAL", LONG_TIMEOUT)
    def test_flag_that_needs_no_database_passes_the_open_circuit_breaker(self) -> None:
        def serve_from_memory(path: str, body: JSON) -> Reply:
            is_stateless = body.get("flags") == ["killed"]
            return (200, {"treatments": [], "values": {"killed": False}}) if is_stateless else problem(503, "unavailable")

        client = self.connect(self.serve(serve_from_memory).url, timeout=0.2)
        self.assertTrue(client.flag("ann", "tested", True))
        client._settings.timeout = LONG_TIMEOUT
        for _ in range(2):
            self.assertFalse(client.flag("ann", "killed", True))
            self.assertIn("circuit breaker", str(client.treatments("ann", flags=["tested"]).error))
            self.assertIn("circuit breaker", str(client.treatment("ann", "button").error))
        self.assertIn("HTTP 503", str(client.treatments("ann", flags=["other"]).error))
        self.assertIn("circuit breaker", str(client.treatments("ann", flags=["other"]).error))

    def test_alias(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        self.assertTrue(client.alias("anon", 12))
        self.assertEqual(server.requests, [("/v1/aliases", {"from": {"type": "user", "id": "anon"}, "to": {"type": "user", "id": "12"}})])
        server.script = lambda path, body: problem(409, "not-joined")
        self.assertFalse(client.alias("anon", "bob"))
        server.script = self.hang
        self.assertRaises(xpd.UnavailableError, client.alias, "anon", "bob", timeout=0.05)


class ConnectionTest(TestCase):
    def test_connection_is_reused(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        self.assertEqual([client.treatment(user, "button").key for user in range(5)], ["green"] * 5)
        self.assertEqual(server.connections, 1)

    def test_closed_idle_connection_is_not_a_failure(self) -> None:
        server = self.serve(lambda path, body: [b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(GREEN), GREEN)])
        client = self.connect(server.url)
        with mock.patch("xpd._transport.Call._record_failure") as record_failure:
            self.assertEqual([client.treatment(user, "button").key for user in range(3)], ["green"] * 3)
        record_failure.assert_not_called()

    def test_responses_of_proxies(self) -> None:
        chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(GREEN) - 1, GREEN[1:])
        for response in (chunked, b"HTTP/1.0 200 OK\r\n\r\n" + GREEN):
            server = self.serve(lambda path, body: [bytes([byte]) for byte in response])
            self.assertEqual(self.connect(server.url).treatment("ann", "button").key, "green")

    def test_address_forms(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            unix, tcp = self.serve(socket_path=directory + "/edge.sock"), self.serve()
            for url in (unix.url, unix.url.replace(":", "://"), tcp.url.replace("127.0.0.1", "localhost") + "/xpd/"):
                self.assertEqual(self.connect(url, token="secret\n").treatment("ann", "button").key, "green")
        self.assertEqual((tcp.requests[0][0], tcp.authorization), ("/xpd/v1/treatments", "Bearer secret"))

    def test_offline_edge_is_the_last_resort(self) -> None:
        offline = self.serve(lambda path, body: (200, {"treatments": [{"experiment": "button", "reason": "lease_ended"}]}))
        failing = self.serve(lambda path, body: problem(503, "unavailable"))
        self.assertEqual(self.connect(offline.url, offline.url, self.serve().url).treatment("ann", "button").key, "green")
        self.assertEqual(self.connect(offline.url, failing.url).treatment("ann", "button").reason, "lease_ended")

    def test_timeout_and_failover_cover_dns_lookups(self) -> None:
        server, resolve = self.serve(), socket.getaddrinfo

        def look_up(host: str, port: int, *options: int) -> Any:  # eventlet does not accept the standard keywords either.
            if host == "hung.test":
                self.released.wait()
            if host != "good.test":
                raise socket.gaierror("unknown name")
            return resolve("127.0.0.1", port, *options)

        hung, unknown, good = (server.url.replace("127.0.0.1", f"{name}.test") for name in ("hung", "unknown", "good"))
        with mock.patch("socket.getaddrinfo", look_up):
            self.assertIn("no response", str(self.connect(hung, timeout=0.05).treatment("ann", "button").error))
            self.assertEqual(self.connect(hung, unknown, good).treatment("ann", "button").key, "green")

    def test_tls_context_follows_monkey_patching(self) -> None:
        context = TLSContext(None)
        with mock.patch("ssl.SSLContext") as patched, socket.socket() as sock:
            self.assertIs(context.wrap_socket(sock, "localhost"), patched.return_value.wrap_socket.return_value)

    def test_invalid_options(self) -> None:
        cases: list[tuple[Any, JSON, str]] = [
            ([], {}, "at least one address"),
            ("localhost:8301", {}, "is invalid"),
            ("unix://edge.sock", {}, "is invalid"),
            ("https://ann:secret@xpd.example", {}, "password"),
            ("http://localhost, http://xpd.example", {"token": "secret"}, "unencrypted to http://xpd.example"),
            ("http://localhost", {"token": "secret\r\nX: y"}, "invalid character"),
            ("http://localhost", {"timeout": 0}, "must be positive"),
        ]
        for addresses, options, message in cases:
            with self.assertRaisesRegex(ValueError, message) as raised:
                xpd.Client(addresses, **options)
            self.assertNotIn("secret", str(raised.exception))
