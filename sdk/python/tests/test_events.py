"""The encoding and the delivery of events and exposures."""

import enum
import os
import threading
import time
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from unittest import mock

import xpd

from .server import JSON, LONG_TIMEOUT, Reply, TestCase, problem


class Plan(enum.Enum):
    PRO = "pro"


class EncodingTest(TestCase):
    def track(self, unit: xpd.UnitLike, event_type: str, **fields: Any) -> JSON:
        server = self.serve()
        client = self.connect(server.url)
        self.assertTrue(client.track(unit, event_type, **fields), self.logged)
        self.assertTrue(client.flush(LONG_TIMEOUT))
        return server.events[0]

    def test_ids(self) -> None:
        key = uuid.uuid4()
        cases: list[tuple[Any, str]] = [(0, "0"), (2**70, str(2**70)), (key, str(key)), ("Zoë/東京🙂", "Zoë/東京🙂")]
        for unit_id, want in cases:
            self.assertEqual(self.track(xpd.Unit("device", unit_id), "visit")["unit"], {"type": "device", "id": want})

    def test_event_id_is_time_ordered(self) -> None:
        with mock.patch("time.time", return_value=0x0123456789AB / 1000 + 0.0005):
            self.assertRegex(self.track("ann", "visit")["id"], "^01234567-89ab-7...-[89ab]...-.{12}$")

    def test_amounts(self) -> None:
        for amount in (1999, Decimal("19.99") * 100, 19.99 * 100):
            event = self.track("ann", "purchase", items_total=amount, discounts=0, currency="EUR", order_id=17, value=Decimal("1.5"))
            self.assertEqual(repr([event[name] for name in ("items_total", "discounts", "order_id", "value")]), "[1999, 0, '17', 1.5]")

    def test_datetimes(self) -> None:
        self.addCleanup(time.tzset)
        with mock.patch.dict(os.environ, TZ="JST-9"):
            time.tzset()
            aware = self.track("ann", "visit", occurred_at=datetime(2026, 1, 31, 12, tzinfo=timezone(timedelta(hours=1))))
            self.assert_logged("without a time zone", 0)
            naive = self.track("ann", "visit", occurred_at=datetime(2026, 1, 31, 12))
        self.assertEqual((aware["occurred_at"], naive["occurred_at"]), ("2026-01-31T11:00:00+00:00", "2026-01-31T03:00:00+00:00"))
        self.assert_logged("without a time zone")

    def test_invalid_property_is_dropped_but_the_event_is_kept(self) -> None:
        properties = {
            "plan": Plan.PRO, "day": date(2026, 1, 31), "price": Decimal("0.5"), "gift": False,
            "nan": float("nan"), "absent": None, "nested": {"a": 1}, "long": "é" * 129, "huge": 10**400,
        }
        want = {"plan": "pro", "day": "2026-01-31", "price": 0.5, "gift": False}
        self.assertEqual(self.track("ann", "visit", properties=properties)["properties"], want)
        self.assert_logged("the property 'nan' is ignored")

    def test_invalid_event_is_counted_and_logged(self) -> None:
        cases: list[tuple[str, JSON, str]] = [
            ("Add to cart", {}, "1 to 64 characters"),
            ("purchase", {"items_total": Decimal("19.99"), "currency": "EUR"}, "pass 1999 for 19.99"),
            ("purchase", {"items_total": "1999", "currency": "EUR"}, "finite number"),
            ("purchase", {"value": 19.99}, "needs items_total"),
            ("visit", {"currency": "EUR"}, "only an event of type"),
            ("visit", {"value": Decimal("NaN")}, "finite number"),
            ("visit", {"event_id": "A-17"}, "must be a UUID"),
            ("visit", {"occurred_at": 1769860800}, "must be a datetime"),
            ("visit", {"properties": {f"p{i}": "x" * 200 for i in range(400)}}, "size exceeds"),
        ]
        for event_type, fields, message in cases:
            self.logged.clear()
            client = self.connect("http://" + self.bind_port(listen=False))
            self.assertFalse(client.track("ann", event_type, **fields))
            self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=0, lost=1))
            self.assert_logged(message)


class DeliveryTest(TestCase):
    def test_retries_keep_the_event_and_renew_sent_at(self) -> None:
        failures: list[Reply] = [[], problem(500, "internal"), problem(403, "forbidden"), (400, {"from": "a proxy"})]
        server = self.serve(lambda path, body: failures.pop() if failures else None)
        client = self.connect(server.url)
        client.track("ann", "visit")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual([body["events"] for _, body in server.requests], [server.events] * 5)
        self.assertEqual(len({body["sent_at"] for _, body in server.requests}), 5)
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=1, lost=0))
        self.assert_logged("will be retried")

    def test_delayed_request_is_repeated_with_its_duration(self) -> None:
        failures = [problem(409, "delayed")]
        server = self.serve(lambda path, body: failures.pop() if failures else None)
        client = self.connect(server.url)
        client.track("ann", "visit")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertRegex(" ".join(server.delays), r"^unknown \d+$")
        self.assertEqual((len(server.events), self.logged), (1, []))

    def test_new_token_sends_the_queued_events(self) -> None:
        server = self.serve()
        server.script = lambda path, body: None if server.authorization == "Bearer new" else problem(401, "unauthorized")
        client = self.connect(server.url, token="old")
        client.track("ann", "visit")
        self.assertFalse(client.flush(0.1))
        client.set_token("new")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(len(server.events), 1)

    def test_refused_batch_loses_only_the_offending_event(self) -> None:
        def refuse_seven(path: str, body: JSON) -> Reply:
            self.released.wait()
            return (413, {}) if any(event["value"] == 7 for event in body["events"]) else None

        server = self.serve(refuse_seven)
        client = self.connect(server.url)
        for i in range(1000):
            client.track("ann", "visit", value=i)
        self.released.set()
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual([event["value"] for event in server.events], [i for i in range(1000) if i != 7])
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=999, lost=1))
        self.assertLessEqual(max(len(body["events"]) for _, body in server.requests), 400)

    def test_full_queue_and_close_count_losses_without_flooding_the_log(self) -> None:
        client = self.connect(self.serve(self.hang).url, queue_size=3)
        self.assertEqual([client.track("ann", "visit") for _ in range(50)], [True] * 3 + [False] * 47)
        self.assert_logged("the queue is full")
        self.assertFalse(client.close(0.05))
        self.assert_logged("this client lost 50 event(s)")
        self.assertFalse(client.track("ann", "visit"))
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=0, lost=51))

    def test_flush_ignores_later_events(self) -> None:
        server = self.serve()
        client = self.connect(server.url)

        def keep_queue_busy(path: str, body: JSON) -> Reply:
            client.track("bob", "visit")
            return None

        server.script = keep_queue_busy
        client.track("ann", "visit")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(server.events[0]["unit"]["id"], "ann")

    def test_flush_fails_if_close_discards_its_events(self) -> None:
        client = self.connect(self.serve(self.hang).url)
        client.track("ann", "visit")
        threading.Timer(0.05, client.close, (0,)).start()
        self.assertFalse(client.flush(LONG_TIMEOUT))

    def test_flush_works_if_no_thread_can_start(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        with mock.patch.object(threading.Thread, "start", side_effect=RuntimeError("can't create new thread at interpreter shutdown")):
            client.track("ann", "visit")
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(len(server.events), 1)

    def test_stamps_increase_even_if_the_clock_does_not(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        for nanoseconds in (5_000, 5_000, 0, 9_000):
            with mock.patch("time.time_ns", return_value=1_800_000_000 * 10**9 + nanoseconds):
                client.track("ann", "visit", occurred_at=datetime.now(timezone.utc))
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual([event["created_at"] for event in server.events], [f"2027-01-15T08:00:00.00000{i}+00:00" for i in (5, 6, 7, 9)])

    def test_older_node_gets_events_without_stamps(self) -> None:
        def reject_stamps(path: str, body: JSON) -> Reply:
            self.released.wait()
            fields = ["type" if event["value"] == 2 else "created_at" if "created_at" in event else "" for event in body["events"]]
            results = [{"result": "rejected", "field": f"events[{i}].{field}"} for i, field in enumerate(fields)]
            return (200, {"results": results}) if all(fields) else None

        server = self.serve(reject_stamps)
        client = self.connect(server.url)
        for i in range(5):
            client.track("ann", "visit", value=i, properties={"a": 1, "created_at": "x"})
        self.released.set()
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual([(e["value"], e["properties"]["created_at"]) for e in server.events], [(i, "x") for i in (0, 1, 3, 4)])
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=4, lost=1))

    def test_exposure_is_sent_again_after_an_erasure(self) -> None:
        decision: JSON = {"experiment": "button", "treatment": "green", "reason": "assigned", "run": 1}
        server = self.serve(lambda path, body: (200, {"treatments": [decision]}) if path == "/v1/treatments" else None)
        client = self.connect(server.url)
        steps: list[tuple[JSON, int]] = [({}, 1), ({}, 1), ({"exposure_epoch": 7}, 2), ({}, 2), ({"run": 2}, 3)]
        for change, want in steps:
            decision.update(change)
            client.expose(client.treatment("ann", "button"))
            self.assertTrue(client.flush(LONG_TIMEOUT))
            self.assertEqual(client.stats().sent, want)

    def test_pending_exposure_is_no_loss_and_is_not_cached(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        treatment = client.treatment("ann", "button")
        server.script = lambda path, body: (200, {"exposures": [{"experiment": "button", "result": "not_assigned", "pending": True}]})
        for _ in range(2):
            client.expose(treatment)
            self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual((client.stats(), self.logged), (xpd.Stats(queued=0, sent=2, lost=0), []))

    def test_exposure_is_sent_once_unless_it_was_lost(self) -> None:
        server = self.serve()
        client = self.connect(server.url)
        treatment = client.treatment("ann", "button")
        server.script = lambda path, body: (200, {"exposures": [{"experiment": "button", "result": "not_assigned"}]})
        for _ in range(3):
            client.expose(treatment)
            self.assertTrue(client.flush(LONG_TIMEOUT))
            server.script = None
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=1, lost=1))
        self.assertIn("sent_at", server.requests[-1][1])
        self.assert_logged("button: not_assigned")

    def test_older_node_gets_exposures_without_runs(self) -> None:
        server = self.serve(lambda path, body: problem(400, "unknown-field") if "runs" in body else None)
        client = self.connect(server.url)
        client.expose(client.treatment("ann", "button"))
        self.assertTrue(client.flush(LONG_TIMEOUT))
        self.assertEqual(([body.get("runs") for _, body in server.requests[1:]], self.logged), ([{"button": 1}, None], []))

    def test_track_waits_for_the_delivery_under_uwsgi_with_gevent(self) -> None:
        client = self.connect(self.serve().url)
        with mock.patch.dict("sys.modules", uwsgi=mock.Mock(opt={"gevent": b"20"})):
            client.track("ann", "visit")
        self.assertEqual(client.stats(), xpd.Stats(queued=0, sent=1, lost=0))
