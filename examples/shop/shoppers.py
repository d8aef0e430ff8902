#!/usr/bin/python3
"""Sends simulated shoppers through the shop's pages.

The effect is built in, and far larger than a real effect: with the banner, three times as many shoppers buy, and more buyers return
an item. The shoppers know nothing of xpd. They only read the pages and submit the forms.
"""

import argparse
import random
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener
from uuid import uuid4

CART_RATE = 0.4
BUY_RATE = {False: 0.1, True: 0.3}  # by whether the shopper sees the banner
RETURN_RATE = {False: 0.1, True: 0.15}
CONCURRENT_SHOPPERS = 4


class Browser:
    """Keeps one shopper's cookies and current page."""

    def __init__(self, url: str) -> None:
        self._url = url
        self._opener = build_opener(HTTPCookieProcessor(), ProxyHandler({}))
        self.page = ""

    def open(self, path: str, form: bytes | None = None) -> None:
        with self._opener.open(self._url + path, form, timeout=30) as response:
            self.page = response.read().decode()

    def submit(self, path: str, **fields: str) -> None:
        fields["csrfmiddlewaretoken"] = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', self.page)[0]
        self.open(path, urlencode(fields).encode())

    def submit_any(self, path_pattern: str) -> None:
        self.submit(random.choice(re.findall(f'action="({path_pattern})"', self.page)))


def visit_shop(url: str) -> bool:
    """Play one shopper, and return whether the shopper has placed an order."""
    browser = Browser(url)
    browser.open("/")
    sees_banner = "Free returns" in browser.page
    reluctance = random.random()
    if reluctance >= CART_RATE:
        return False
    browser.submit_any(r"/cart/add/\w+")
    if reluctance >= BUY_RATE[sees_banner]:
        return False

    if random.random() < 0.5:
        browser.open("/")
        browser.submit_any(r"/cart/add/\w+")
    password = uuid4().hex
    browser.open("/sign-up")
    browser.submit("/sign-up", username=f"simulated-{uuid4().hex[:12]}", password1=password, password2=password)
    browser.submit("/checkout")
    if random.random() < RETURN_RATE[sees_banner]:
        browser.submit_any(r"/items/\d+/refund")
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--url", default="http://localhost:8000", help="the shop's address (default: %(default)s)")
    parser.add_argument("--shoppers", type=int, default=1000, help="the number of shoppers (default: %(default)s)")
    options = parser.parse_args()
    url = options.url.rstrip("/")

    print(f"Simulating {options.shoppers} shoppers. The effect is built in: {BUY_RATE[True]:.0%} order with the banner, "
          f"and {BUY_RATE[False]:.0%} without.", flush=True)
    orders = 0
    with ThreadPoolExecutor(CONCURRENT_SHOPPERS) as pool:
        try:
            for count, has_ordered in enumerate(pool.map(visit_shop, [url] * options.shoppers), 1):
                orders += has_ordered
                if count % 200 == 0 or count == options.shoppers:
                    print(f"{count} shoppers, {orders} orders", flush=True)
        except OSError as error:
            sys.exit(f"A request to {url} failed: {error}. Check that make run and make shop are running.")
    print("Read the result with: bin/xpd report free_returns --server localhost:8301")


if __name__ == "__main__":
    main()
