"""The fencing token that keeps a client from returning to a site that a promotion has replaced."""

import re
import threading

SITE_TERM_HEADER = "Xpd-Site-Term"

_TERM = re.compile(r"(\w+)/(\d{1,20})", re.ASCII)


class SiteTerm:
    """The newest term that any address has reported. An active site with an older term refuses the requests that repeat this term."""

    def __init__(self) -> None:
        self.header = ""
        self._pair, self._number = "", 0
        self._lock = threading.RLock()

    def observe(self, header: str) -> None:
        """Record the term of a response. A term of another pair of sites replaces the known term."""
        if header == self.header or not (match := _TERM.fullmatch(header)):
            return
        pair, number = match[1], int(match[2])
        with self._lock:
            if pair != self._pair or number > self._number:
                self.header, self._pair, self._number = header, pair, number
