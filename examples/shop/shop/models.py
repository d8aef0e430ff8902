from django.conf import settings
from django.db import models


class Order(models.Model):
    """A trigger sends every change of this table to xpd. See the migration 0003_track_orders."""

    customer = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.PROTECT, related_name="orders")
    placed_at = models.DateTimeField(auto_now_add=True)
    total = models.DecimalField(max_digits=10, decimal_places=2)  # Refunds do not lower the total, or xpd would subtract them twice.
    currency = models.CharField(max_length=3, default="EUR")


class Item(models.Model):
    order = models.ForeignKey(Order, on_delete=models.CASCADE, related_name="items")
    name = models.CharField(max_length=100)
    price = models.DecimalField(max_digits=10, decimal_places=2)
    is_refunded = models.BooleanField(default=False)

    class Meta:
        ordering = ["id"]
