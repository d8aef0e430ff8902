"""The parts that need no server: signed user tokens and the test double."""

import json
from decimal import Decimal
from typing import Any
from unittest import mock

import xpd
from xpd.testing import FakeClient

from .server import TestCase


class SigningTest(TestCase):
    def test_token_matches_the_documented_format(self) -> None:
        with mock.patch("time.time", return_value=1800000000):
            token = xpd.sign_user_token("shop:key\n", "Zoë", xpd.Unit("company", 12), expires_in=3600)
        self.assertEqual(token.rsplit(":", 1), [
            "shop:1800003600:user:5a6fc3ab:company:3132", "6a3c39bfded8524fccbe267c0e8f2827a3889f2325a005e953d8f927391472e8",
        ])

    def test_invalid_arguments(self) -> None:
        self.assertRaisesRegex(ValueError, "signing key", xpd.sign_user_token, "server-token", "ann")
        self.assertRaisesRegex(ValueError, "placeholder", xpd.sign_user_token, "shop:key", "None")
        self.assertRaisesRegex(ValueError, "31 days", xpd.sign_user_token, "shop:key", "ann", expires_in=1800000000)


class EmbeddingTest(TestCase):
    def read_options(self, element: Any) -> Any:
        text = element.__html__().removeprefix('<script type="application/json" id="xpd">').removesuffix("</script>")
        self.assertNotRegex(text, "[<>&\u2028]")
        return json.loads(text)

    def test_text_stays_text(self) -> None:
        fake, text = FakeClient(), "</script><!--<script>&amp;\u2028\\"
        fake.assign("button", "green", {"label": text})
        fake.assign("secret", "on", unit="bob")
        self.assertEqual(self.read_options(fake.treatments(text).embed(token="signed")), {
            "unit": {"type": "user", "id": text}, "token": "signed", "values": {"label": text},
            "treatments": [{"experiment": "button", "treatment": "green", "reason": "assigned", "run": 1, "exposure_epoch": 0}],
        })

    def test_failed_request_keeps_the_unit(self) -> None:
        fake = FakeClient()
        fake.down = True
        want = {"unit": {"type": "user", "id": "12"}, "token": "", "treatments": [], "values": {}}
        self.assertEqual(self.read_options(fake.treatments(12).embed()), want)


class FakeClientTest(TestCase):
    def test_flag_exposes_only_its_experiments(self) -> None:
        fake = FakeClient()
        fake.set_flag("color", "red", unit="bob")
        fake.set_flag("color", "gray")
        fake.assign("button", "green", {"color": "green"}, unit="eva")
        fake.assign("other", "on")
        self.assertEqual([fake.flag(user, "color", "") for user in ("ann", "bob", "eva")], ["gray", "red", "green"])
        with self.assertLogs("xpd"):
            self.assertIs(fake.flag("ann", "color", False), False)
        self.assertEqual(fake.exposures, [(xpd.Unit("user", "eva"), "button")])

    def test_value_that_falls_back_records_no_exposure(self) -> None:
        fake = FakeClient()
        fake.assign("menu", "long", {"items": ["a", "b"]})
        self.assertEqual(fake.flag("ann", "items", {"a": 1}), {"a": 1})
        self.assert_logged("another type")
        self.assertEqual(fake.flag("bob", "items", ["c"]), ["a", "b"])
        self.assertEqual(fake.exposures, [(xpd.Unit("user", "bob"), "menu")])

    def test_every_number_type_accepts_a_fraction(self) -> None:
        fake = FakeClient()
        fake.set_flag("rate", 0.15)
        self.assertEqual([fake.flag("ann", "rate", default) for default in (0, 0.0, Decimal(0))], [0.15, 0.15, Decimal("0.15")])

    def test_json_value_is_a_copy(self) -> None:
        fake = FakeClient()
        fake.set_flag("menu", {"items": ["a"]})
        treatments = fake.treatments("ann")
        treatments.value("menu", {"items": [""]})["items"].pop()
        self.assertEqual(treatments.value("menu", None), {"items": ["a"]})

    def test_large_integers_keep_their_digits(self) -> None:
        fake = FakeClient()
        fake.track("ann", "visit", properties={"decimal": Decimal(2**53 + 1), "long": 2**63})
        self.assertEqual(fake.events[0]["properties"], {"decimal": 2**53 + 1, "long": str(2**63)})

    def test_assigns_and_records(self) -> None:
        fake = FakeClient()
        fake.assign("button", "green", {"color": "green"})
        fake.assign("button", "red", {"color": "red"}, unit=12)
        self.assertEqual([fake.treatments(user).value("color", "blue") for user in ("ann", "12")], ["green", "red"])
        self.assertEqual(fake.treatment("ann", "typo").reason, "unknown_experiment")
        treatments = fake.treatments("ann", ["button", "typo"])
        self.assertIn("button", treatments)
        self.assertTrue(fake.expose(treatments, treatments["button"]))
        self.assertEqual(fake.exposures, [(xpd.Unit("user", "ann"), "button")])
        self.assertTrue(fake.track("ann", "purchase", items_total=1999, currency="EUR"))
        self.assertFalse(fake.track("ann", "purchase", items_total=19.99, currency="EUR"))
        self.assertEqual([event["items_total"] for event in fake.events], [1999])
        self.assertEqual(fake.stats(), xpd.Stats(queued=0, sent=2, lost=1))

    def test_merges_identities(self) -> None:
        fake = FakeClient()
        fake.assign("button", "red", unit="anon")
        self.assertEqual([fake.alias("anon", account) for account in ("ann", "ann", "bob")], [True, True, False])
        self.assertEqual([fake.treatment(user, "button").key for user in ("ann", "bob")], ["red", None])

    def test_simulates_an_outage(self) -> None:
        fake = FakeClient()
        fake.assign("button", "green", {"color": "green"})
        fake.down = True
        self.assertEqual(fake.treatment("ann", "button").value("color", "blue"), "blue")
        self.assertRaises(xpd.UnavailableError, fake.alias, "anon", "ann")
        fake.down = False
        self.assertEqual(fake.treatment("ann", "button").key, "green")
