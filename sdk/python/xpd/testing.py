"""Test doubles for applications that use xpd.Client or xpd.AsyncClient."""

import json
from copy import deepcopy
from typing import Any, Mapping, Optional

from ._base_client import BaseClient
from ._client import AsyncClient, Client
from ._encoding import encode_json
from ._errors import RejectedError, UnavailableError
from ._operation import Operation
from ._session import Session
from ._transport import JSON, Request
from ._treatments import Treatment
from ._units import Unit, UnitLike, parse_unit

__all__ = ["FakeAsyncClient", "FakeClient"]


class _Fake(BaseClient):
    def __init__(self) -> None:
        super().__init__("http://localhost")
        self.down = False
        self.events: list[dict[str, Any]] = []  # in the JSON form of the HTTP API
        self.exposures: list[tuple[Unit, str]] = []  # each unit and experiment key, once
        self.aliases: dict[Unit, Unit] = {}  # the account of each anonymous ID
        self._assignments: dict[tuple[str, Optional[Unit]], JSON] = {}
        self._flags: dict[Optional[Unit], dict[str, object]] = {}

    def set_flag(self, key: str, value: object, *, unit: Optional[UnitLike] = None) -> None:
        """Give a flag's value to one unit, or by default to all other units. A treatment that sets `key` overrides the flag."""
        self._flags.setdefault(None if unit is None else parse_unit(unit), {})[key] = value

    def assign(
        self, experiment: str, treatment: str, values: Optional[Mapping[str, object]] = None, *, unit: Optional[UnitLike] = None,
    ) -> None:
        """Give a treatment with these parameters to one unit, or by default to all other units."""
        decision = {"experiment": experiment, "reason": "assigned", "treatment": treatment, "values": dict(values or {}), "run": 1}
        self._assignments[experiment, None if unit is None else parse_unit(unit)] = decision

    def _create_session(self) -> Session:
        return _FakeSession(self)

    def _decide(self, unit: Unit, experiment: str) -> JSON:
        account = self.aliases.get(unit, unit)
        merged = [anonymous for anonymous, owner in self.aliases.items() if owner == account]
        for candidate in (*merged, account, None):
            if (experiment, candidate) in self._assignments:
                return self._assignments[experiment, candidate]
        is_known = any(key == experiment for key, _ in self._assignments)
        return {"experiment": experiment, "reason": "traffic" if is_known else "unknown_experiment"}


class FakeClient(_Fake, Client):
    """A Client that needs no server and starts no thread. The test chooses the treatments, and reads what the application recorded.

    The fake validates IDs and events as Client does. While `down` is True, treatments have their defaults and `alias` fails.
    `track` and `queue_alias` always take effect at once.
    """


class FakeAsyncClient(_Fake, AsyncClient):
    """FakeClient for applications that use AsyncClient."""


class _FakeSession(Session):
    def __init__(self, fake: _Fake) -> None:
        super().__init__(fake._settings)
        self._fake = fake

    def fetch_treatments(self, request: JSON) -> Operation[JSON]:
        yield from self._connect()
        request = json.loads(encode_json(request))
        unit, named = Unit(**request["unit"]), request.get("flags", [])
        everything = not named and not request.get("experiments")
        flags = {**self._fake._flags.get(None, {}), **self._fake._flags.get(unit, {})}
        values = {key: value for key, value in flags.items() if everything or "*" in named or key in named}
        implied = sorted(key for (key, _), d in self._fake._assignments.items() if everything or d["values"].keys() & {*values, *named})
        decisions = [self._fake._decide(unit, key) for key in dict.fromkeys(request.get("experiments", []) + implied)]
        for decision in decisions:
            values.update(decision.get("values", {}))
        return deepcopy({"treatments": decisions, "values": values})

    def post(self, request: Request) -> Operation[JSON]:
        """Merge two IDs. The other requests do not reach this method."""
        yield from self._connect()
        alias: JSON = json.loads(request.build_body())
        if not self._merge_ids(Unit(**alias["from"]), Unit(**alias["to"])):
            raise RejectedError("the anonymous ID belongs to another account", 409, "/problems/not-joined")
        return alias

    def add_event(self, event: JSON) -> bool:
        if all(stored["id"] != event["id"] for stored in self._fake.events):
            self._fake.events.append(json.loads(encode_json(event)))
        self.events.sent += 1
        return True

    def add_exposure(self, unit: Unit, treatment: Treatment) -> bool:
        entry = (unit, treatment.experiment)
        if entry not in self._fake.exposures:
            self._fake.exposures.append(entry)
            self.exposures.sent += 1
        return True

    def add_merge(self, anonymous: Unit, account: Unit) -> bool:
        if self._merge_ids(anonymous, account):
            self.merges.sent += 1
        else:
            self.merges.record_conflict()
        return True

    def _merge_ids(self, anonymous: Unit, account: Unit) -> bool:
        return self._fake.aliases.setdefault(anonymous, account) == account

    def _connect(self) -> Operation[None]:
        yield from ()  # The fake never waits.
        if self._fake.down:
            raise UnavailableError("no xpd address is available (FakeClient.down is set)")
