"""These tests need only PostgreSQL. FakeClient replaces the cluster, and the SQL functions leave their rows in xpd.queue."""

import json
from io import StringIO
from unittest import mock

from django.contrib.auth.models import User
from django.core.management import call_command
from django.db import connection
from django.test import TestCase, override_settings
from xpd import Unit
from xpd.testing import FakeClient

from .models import Item, Order


def read_queue(kind):
    with connection.cursor() as cursor:
        cursor.execute("SELECT data::text FROM xpd.queue WHERE kind = %s ORDER BY seq", [kind])
        return [json.loads(data) for data, in cursor.fetchall()]


@override_settings(PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"])  # Real password hashes are slow.
class ShopTestCase(TestCase):
    def setUp(self):
        self.xpd = FakeClient()
        self.xpd.assign("free_returns", "plain", {"returns_banner": False})
        patch = mock.patch("shop.views.client", self.xpd)
        patch.start()
        self.addCleanup(patch.stop)

    def get_visitor(self):
        return Unit("user", self.client.session["visitor"])


class CatalogueTest(ShopTestCase):
    def test_banner(self):
        self.xpd.assign("free_returns", "banner", {"returns_banner": True})
        self.assertContains(self.client.get("/"), "Free returns")
        self.assertEqual(self.xpd.exposures, [(self.get_visitor(), "free_returns")])

    def test_control_is_exposed_too(self):
        self.assertNotContains(self.client.get("/"), "Free returns")
        self.assertEqual(self.xpd.exposures, [(self.get_visitor(), "free_returns")])

    def test_flag(self):
        self.assertNotContains(self.client.get("/"), "arrives in two days")
        self.xpd.set_flag("delivery_time", True)
        self.assertContains(self.client.get("/"), "arrives in two days")

    def test_needs_neither_xpd_nor_the_database(self):
        User.objects.create_user("ann", password="secret")
        self.client.post("/sign-in", {"username": "ann", "password": "secret"})
        self.xpd.down = True
        with self.assertNumQueries(0), self.assertLogs("xpd"):
            self.assertContains(self.client.get("/"), "Orders of ann")

    def test_cart_event(self):
        self.assertContains(self.client.post("/cart/add/assam", follow=True), "9.90 EUR")
        self.assertEqual(self.client.post("/cart/add/coffee").status_code, 404)
        self.assertEqual([(e["type"], e["properties"]) for e in self.xpd.events], [("add_to_cart", {"product": "assam"})])


class IdentityTest(ShopTestCase):
    def sign_in(self, name):
        account = User.objects.create_user(name, password="secret")
        self.client.post("/sign-in", {"username": name, "password": "secret"})
        return Unit("user", str(account.id))

    def test_sign_up_merges_in_its_transaction(self):
        self.client.get("/")
        visitor = self.get_visitor()
        self.client.post("/sign-up", {"username": "ann", "password1": "secret", "password2": "secret"})
        [merge] = read_queue("alias")
        self.assertEqual((merge["from"]["id"], merge["to"]["id"]), (visitor.id, str(User.objects.get().id)))

    def test_sign_in_keeps_the_visitor_id(self):
        self.client.get("/")
        visitor = self.get_visitor()
        account = self.sign_in("ann")
        self.assertEqual(self.xpd.aliases, {visitor: account})
        self.assertEqual(self.get_visitor(), visitor)

    def test_each_user_of_a_browser_has_a_visitor_id(self):
        ann = self.sign_in("ann")
        self.client.post("/sign-out")
        ben = self.sign_in("ben")
        eva = self.sign_in("eva")  # Ben has not signed out.
        self.assertEqual(list(self.xpd.aliases.values()), [ann, ben, eva])


class OrderTest(ShopTestCase):
    def setUp(self):
        super().setUp()
        self.account = User.objects.create_user("ann")
        self.client.force_login(self.account)
        self.client.post("/cart/add/sencha")
        self.client.post("/cart/add/assam")
        self.client.post("/checkout")

    def test_trigger_records_the_order(self):
        self.client.post("/checkout")  # The cart is empty now.
        [order] = read_queue("order")
        self.assertEqual((order["unit"]["id"], order["items_total"], order["currency"]), (str(self.account.id), 2240, "EUR"))

    def test_refund_counts_once(self):
        item = Item.objects.get(name="Assam")
        for _ in range(2):
            self.assertContains(self.client.post(f"/items/{item.id}/refund", follow=True), "Refunded")
        [refund] = read_queue("event")
        self.assertEqual((refund["order_id"], refund["items_total"]), (str(Order.objects.get().id), -990))

    def test_refund_needs_the_buyer(self):
        self.client.force_login(User.objects.create_user("ben"))
        self.assertEqual(self.client.post(f"/items/{Item.objects.first().id}/refund").status_code, 404)
        self.assertEqual(read_queue("event"), [])


class MigrationTest(TestCase):
    def test_migrations_match_the_models(self):
        call_command("makemigrations", check=True, dry_run=True, stdout=StringIO())
