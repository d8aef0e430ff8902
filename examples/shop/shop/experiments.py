"""The shop's connection to xpd.

Flags and treatments always use the visitor ID, also after a sign-in. Orders use the account's ID. Each sign-in merges the two IDs, so
reports count one user. No page has to wait until xpd stores the merge.
"""

from uuid import uuid4

import xpd
from django.conf import settings
from django.db import connection
from django.http import HttpRequest

from .models import Item

client = xpd.Client(settings.XPD_URLS, token=settings.XPD_TOKEN)


def get_visitor_id(request: HttpRequest) -> str:
    """Return the browser's ID. Django empties the session at sign-out, so the next user of the browser gets a new ID."""
    if "visitor" not in request.session:
        request.session["visitor"] = str(uuid4())
    return str(request.session["visitor"])


def record_sign_up(visitor_id: str, account_id: int) -> None:
    """Merge the two IDs if the current transaction commits."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT xpd.alias('user', %s, %s)", [visitor_id, account_id])


def record_refund(item: Item) -> None:
    """Subtract the item's price from its order in reports, if the current transaction commits."""
    order = item.order
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT xpd.track('purchase', 'user', %s, order_id => %s, items_total => -xpd.minor_units(%s, %s), currency => %s)",
            [order.customer_id, order.id, item.price, order.currency, order.currency],
        )
