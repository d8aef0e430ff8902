"""The SDK's exceptions, and the log to which it reports errors that it does not raise."""

import logging
import time

LOG_INTERVAL = 10.0  # seconds between two messages on the same topic

logger = logging.getLogger("xpd")


class Error(Exception):
    """The base class of the errors of a request."""


class UnavailableError(Error):
    """No address completed the request in time. The request may have taken effect, and a retry is safe."""


class RejectedError(Error):
    """xpd refused the request. `status` is the HTTP status, and `type` is an error type such as /problems/invalid."""

    def __init__(self, message: str, status: int = 0, type: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.type = type


class ThrottledLog:
    """Logs each topic at most once per LOG_INTERVAL, so that an outage does not flood the application's log."""

    def __init__(self) -> None:
        self._quiet_until: dict[str, float] = {}

    def warn(self, topic: str, message: str, level: int = logging.WARNING) -> None:
        now = time.monotonic()
        if now >= self._quiet_until.get(topic, now):
            self._quiet_until[topic] = now + LOG_INTERVAL
            logger.log(level, "xpd: %s", message)
