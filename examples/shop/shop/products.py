"""The products are constants, so that the catalogue works while the database is down."""

from decimal import Decimal
from typing import NamedTuple


class Product(NamedTuple):
    name: str
    description: str
    price: Decimal  # in EUR
    color: str


PRODUCTS = {
    "sencha": Product("Sencha", "Green tea, 100 g", Decimal("12.50"), "#5b8c51"),
    "assam": Product("Assam", "Black tea, 250 g", Decimal("9.90"), "#9c4a2f"),
    "oolong": Product("Oolong", "Roasted tea, 100 g", Decimal("18.00"), "#b9852f"),
    "jasmine": Product("Jasmine", "Scented tea, 100 g", Decimal("21.75"), "#4f7f95"),
}
