"""The cache that keeps an application from sending the same exposure for every page."""

import threading
import time
from collections import OrderedDict

from ._treatments import Treatment
from ._units import Unit

CACHE_TIME = 600.0  # seconds
CACHE_SIZE = 50_000


class ExposureCache:
    """Remembers recent exposures. A new run or an erasure makes the cached exposure obsolete, because the unit is assigned again."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._entries: OrderedDict[tuple[Unit, str], tuple[object, float]] = OrderedDict()  # the assignment and the expiry

    def add(self, unit: Unit, treatment: Treatment) -> bool:
        """Remember an exposure. Return False if the exposure is a repeat."""
        key, assignment, now = (unit, treatment.experiment), (treatment.run, treatment.exposure_epoch), time.monotonic()
        with self._lock:
            cached, expiry = self._entries.get(key, (None, now))
            if cached == assignment and now < expiry:
                return False
            self._entries[key] = assignment, now + CACHE_TIME
            self._entries.move_to_end(key)
            if len(self._entries) > CACHE_SIZE:
                self._entries.popitem(last=False)
            return True

    def forget(self, unit: Unit, experiment: str) -> None:
        with self._lock:
            self._entries.pop((unit, experiment), None)
