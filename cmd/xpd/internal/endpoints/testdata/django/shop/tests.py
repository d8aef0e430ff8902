from django.test import TestCase, TransactionTestCase

from shop.models import Order


class RolledBackTest(TestCase):
    def test_insert(self):
        Order.objects.create(note="first")
        self.assertEqual(Order.objects.get().note, "first")


class CommittedTest(TransactionTestCase):
    def test_default(self):
        Order.objects.create()
        self.assertEqual(Order.objects.get().note, "")
