"""The clients that applications use."""

import asyncio
from typing import Sequence, TypeVar

from ._base_client import Attributes, BaseClient, Keys
from ._operation import run, run_async
from ._session import FLUSH_TIMEOUT
from ._treatments import Treatment, Treatments
from ._units import UnitLike

T = TypeVar("T")
Self = TypeVar("Self", bound=BaseClient)

ALIAS_TIMEOUT = 5.0  # seconds


class Client(BaseClient):
    """Gets treatments from xpd, and sends exposures, events and queued merges in the background.

    Create one client at startup. The client is safe to share between threads and to use after a fork. `treatment`, `treatments`,
    `flag`, `expose`, `track` and `queue_alias` raise no errors: they report problems to the logger "xpd".
    """

    def flag(self, unit: UnitLike, key: str, default: T, *, attributes: Attributes = None) -> T:
        """Return the unit's value of a feature flag, and queue the exposures of the experiments that run on the flag.

        Return `default` if xpd cannot evaluate the flag, the flag does not exist, or the value has another type than `default`.
        `default` records no exposure.
        """
        return run(self._fetch_flag(unit, key, default, attributes))

    def treatment(self, unit: UnitLike, experiment: str, *, attributes: Attributes = None, previews: Sequence[str] = ()) -> Treatment:
        """Return the unit's treatment in one experiment. If the request fails, the treatment's `value` returns your defaults."""
        return self.treatments(unit, [experiment], attributes=attributes, previews=previews)[experiment]

    def treatments(
        self, unit: UnitLike, experiments: Keys = None, *, attributes: Attributes = None, previews: Sequence[str] = (), flags: Keys = None,
    ) -> Treatments:
        """Return the unit's treatments and flag values in one request.

        Without `experiments` and `flags`, evaluate every flag, and enroll the unit in every experiment that applies.
        """
        return run(self._fetch_treatments(unit, experiments, attributes, previews, flags))

    def alias(self, anonymous: UnitLike, account: UnitLike, *, timeout: float = ALIAS_TIMEOUT) -> bool:
        """Merge an anonymous ID into an account's ID at sign-in, and wait until xpd has stored the merge.

        Return False if xpd keeps the IDs separate, as on a shared device. Raise ValueError for an invalid ID, and xpd.Error if the
        request fails. `queue_alias` does not wait, and retries through an outage.
        """
        return run(self._merge_ids(anonymous, account, timeout))

    def flush(self, timeout: float = FLUSH_TIMEOUT) -> bool:
        """Wait until xpd has responded to everything that is queued now. After `timeout` seconds, return False and keep the rest queued."""
        return self._get_session().flush(timeout)

    def close(self, timeout: float = FLUSH_TIMEOUT) -> bool:
        """Flush, count the rest as lost, and release the threads and connections. A normal exit of the process closes the client too."""
        return self._get_session().close(timeout)

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncClient(BaseClient):
    """Client for asyncio. The methods that wait for xpd are coroutines, and `expose`, `track` and `queue_alias` return at once.

    The client belongs to no event loop, so you can create the client at import time and share it between loops.
    """

    async def flag(self, unit: UnitLike, key: str, default: T, *, attributes: Attributes = None) -> T:
        """Like Client.flag."""
        return await run_async(self._fetch_flag(unit, key, default, attributes))

    async def treatment(self, unit: UnitLike, experiment: str, *, attributes: Attributes = None, previews: Sequence[str] = ()) -> Treatment:
        """Like Client.treatment."""
        return (await self.treatments(unit, [experiment], attributes=attributes, previews=previews))[experiment]

    async def treatments(
        self, unit: UnitLike, experiments: Keys = None, *, attributes: Attributes = None, previews: Sequence[str] = (), flags: Keys = None,
    ) -> Treatments:
        """Like Client.treatments."""
        return await run_async(self._fetch_treatments(unit, experiments, attributes, previews, flags))

    async def alias(self, anonymous: UnitLike, account: UnitLike, *, timeout: float = ALIAS_TIMEOUT) -> bool:
        """Like Client.alias."""
        return await run_async(self._merge_ids(anonymous, account, timeout))

    async def flush(self, timeout: float = FLUSH_TIMEOUT) -> bool:
        """Like Client.flush."""
        return await asyncio.to_thread(self._get_session().flush, timeout)

    async def close(self, timeout: float = FLUSH_TIMEOUT) -> bool:
        """Like Client.close."""
        return await asyncio.to_thread(self._get_session().close, timeout)

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
