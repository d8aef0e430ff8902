"""The part of the clients that does not depend on how they wait."""

import os
import re
from datetime import datetime
from typing import Mapping, NamedTuple, Optional, Sequence, TypeVar, Union
from uuid import UUID

from . import _encoding as encoding
from ._connection import Address, TLSContext
from ._encoding import Number
from ._errors import Error, RejectedError, ThrottledLog
from ._operation import Operation
from ._session import Session, Settings, identify_process
from ._transport import JSON, Request
from ._treatments import Treatment, Treatments, convert_value, parse_treatments
from ._units import ID, UnitLike, check_key, format_id, parse_unit

T = TypeVar("T")
Attributes = Optional[Mapping[str, object]]
Keys = Optional[Sequence[str]]


class _Counts(NamedTuple):
    queued: int
    sent: int
    lost: int


class Stats(_Counts):
    """The number of events, exposures and merges that this process has waiting, has delivered and has lost.

    `conflicts` counts the queued merges whose IDs xpd kept separate. It is not an item of the tuple, because callers unpack three items.
    """

    conflicts: int = 0


class BaseClient:
    """Has the methods that return at once, and the operations that Client and AsyncClient wait for."""

    def __init__(
        self,
        addresses: Union[str, Sequence[str]],
        *,
        token: Optional[str] = None,
        timeout: float = 1.0,
        ca_file: Union[str, "os.PathLike[str]", None] = None,
        queue_size: int = 10_000,
    ) -> None:
        """Validate the options, without connecting. An invalid option raises ValueError, and an unreadable `ca_file` OSError.

        `addresses` are the URLs of the nodes or of an edge in order of preference, as a list or separated by commas. `timeout` limits
        a request for treatments, in seconds. `ca_file` has the certificates to trust instead of the host's. `queue_size` limits the
        unsent events, and separately the unsent exposures and merges.
        """
        parsed = [Address(url.strip()) for url in (addresses.split(",") if isinstance(addresses, str) else addresses)]
        if not parsed:
            raise ValueError("at least one address is required, such as http://localhost:8301")
        if not (0 < timeout < float("inf") and queue_size >= 1):
            raise ValueError(f"timeout and queue_size must be positive, but are {timeout} and {queue_size}")
        tls = TLSContext(ca_file) if any(address.uses_tls for address in parsed) else None
        self._settings = Settings(parsed, tls, timeout, queue_size)
        self._sessions: dict[tuple[int, int], Session] = {}
        self.set_token(token)

    def set_token(self, token: Optional[str]) -> None:
        """Replace the API token. Queued events are sent with the new token."""
        token = (token or "").strip()
        if not re.fullmatch("[!-~]*", token):
            raise ValueError("the token contains an invalid character, such as a space or a line break")
        for address in self._settings.addresses:
            if token and not address.protects_token():
                raise ValueError(f"refusing to send a token unencrypted to {address.url}: use https, a loopback address or a Unix socket")
        self._settings.token = token

    def expose(self, *treatments: Union[Treatment, Treatments]) -> bool:
        """Queue the fact that the unit saw these treatments. Return False if an exposure was lost.

        Call `expose` whenever you show a treatment, including the control. Repeats and defaults are skipped.
        """
        session = self._get_session()
        shown: list[Treatment] = []
        for item in treatments:
            shown += list(item) if isinstance(item, Treatments) else [item]
        return all([session.add_exposure(t.unit, t) for t in shown if t.reason == "assigned" and t.unit])

    def track(
        self,
        unit: UnitLike,
        event_type: str,
        *,
        value: Optional[Number] = None,
        properties: Optional[Mapping[str, object]] = None,
        items_total: Optional[Number] = None,
        discounts: Optional[Number] = None,
        currency: Optional[str] = None,
        order_id: Optional[ID] = None,
        occurred_at: Optional[datetime] = None,
        event_id: Union[str, UUID, None] = None,
    ) -> bool:
        """Queue an event. Return False if the event was lost, because it is invalid or the queue is full.

        A "purchase" needs `currency`, and `items_total` in minor units such as cents. xpd stores each `event_id` only once.
        """
        session = self._get_session()
        try:
            fields = {
                "id": encoding.generate_event_id() if event_id is None else encoding.format_event_id(event_id),
                "unit": parse_unit(unit)._asdict(),
                "type": check_key("the event type", event_type),
                "occurred_at": encoding.format_now() if occurred_at is None else encoding.format_time(occurred_at, session.log),
                "value": None if value is None else encoding.convert_number("value", value),
                "properties": encoding.convert_fields("property", properties, encoding.convert_property, session.log) or None,
                "items_total": None if items_total is None else encoding.convert_amount("items_total", items_total),
                "discounts": None if discounts is None else encoding.convert_amount("discounts", discounts),
                "currency": None if currency is None else str.upper(currency),
                "order_id": None if order_id is None else format_id("order_id", order_id),
            }
            event = {name: field for name, field in fields.items() if field is not None}
            encoding.check_money(event)
            return session.add_event(event)
        except (ValueError, TypeError, OverflowError) as error:
            session.events.record_loss("invalid", f"the {event_type!r} event is invalid: {error}")
            return False

    def queue_alias(self, anonymous: UnitLike, account: UnitLike) -> bool:
        """Queue the merge of an anonymous ID into an account's ID. Return False if the merge was lost, as `track` does.

        Merges are sent in the order of the calls. If xpd keeps the IDs separate, as on a shared device, `stats().conflicts` counts that.
        """
        session = self._get_session()
        try:
            source, target = parse_unit(anonymous), parse_unit(account)
            if source.type != target.type:
                raise ValueError(f"both IDs must have the same unit type, but have {source.type!r} and {target.type!r}")
            return session.add_merge(source, target)
        except ValueError as error:
            session.merges.record_loss("invalid", f"the merge is invalid: {error}")
            return False

    def stats(self) -> Stats:
        session = self._get_session()
        queues = session.queues
        stats = Stats(sum(len(q) for q in queues), sum(q.sent for q in queues), sum(q.lost for q in queues))
        stats.conflicts = session.merges.conflicts
        return stats

    def _fetch_flag(self, unit: UnitLike, key: str, default: T, attributes: Attributes) -> Operation[T]:
        if key == "*":  # xpd would enroll the unit in the experiments of all flags.
            self._get_session().log.warn("*", 'flag() needs the key of one flag, so your default applies: use treatments(flags=["*"])')
            return default
        treatments = yield from self._fetch_treatments(unit, None, attributes, (), [key])
        if key in treatments.unavailable:
            return default
        if key in treatments.values and convert_value(treatments.values[key], default) is None:  # The user does not see the treatment.
            self._get_session().log.warn(f"type of {key}", f"the flag {key!r} has another type than your default, so your default applies")
            return default
        self.expose(treatments)
        return treatments.value(key, default)

    def _fetch_treatments(
        self, unit: UnitLike, experiments: Keys, attributes: Attributes, previews: Sequence[str], flags: Keys,
    ) -> Operation[Treatments]:
        session = self._get_session()
        parsed = None
        try:
            parsed = parse_unit(unit)
            request: JSON = {"unit": parsed._asdict()}
            selection = {name: _to_list(keys) for name, keys in (("experiments", experiments), ("flags", flags)) if keys is not None}
            if selection and not any(selection.values()):
                return Treatments(unit=parsed)
            request.update(selection)
            if attributes:
                request["attributes"] = encoding.convert_attributes(attributes, session.log)
            if previews:
                request["previews"] = _to_list(previews)
            response = yield from session.fetch_treatments(request)
            treatments = parse_treatments(parsed, response)
            _warn_about_defaults(session.log, treatments, [f for f in response.get("flags", ()) if f["flag"] in selection["flags"]])
            return treatments
        except (Error, ValueError, TypeError, KeyError) as error:
            session.log.warn(type(error).__name__, f"cannot get treatments, so the default values apply: {error}")
            return Treatments(error=error, unit=parsed)

    def _merge_ids(self, anonymous: UnitLike, account: UnitLike, timeout: float) -> Operation[bool]:
        body = encoding.encode_json({"from": parse_unit(anonymous)._asdict(), "to": parse_unit(account)._asdict()})
        try:
            yield from self._get_session().post(Request("/v1/aliases", lambda: body, timeout))
        except RejectedError as error:
            if error.type == "/problems/not-joined":
                return False
            raise
        return True

    def _get_session(self) -> Session:
        # This method takes no lock, because a fork can copy a lock while another thread holds it.
        process = identify_process()
        if process not in self._sessions:
            session = self._create_session()
            if self._sessions.setdefault(process, session) is session:
                for ancestor in list(self._sessions.values()):
                    session.inherit_state(ancestor)
        return self._sessions[process]

    def _create_session(self) -> Session:
        return Session(self._settings)


def _warn_about_defaults(log: ThrottledLog, treatments: Treatments, requested_flags: list[JSON]) -> None:
    for flag in requested_flags:
        if "value" not in flag and flag["flag"] not in treatments.unavailable:
            name = f"the flag {flag['flag']!r}"
            log.warn(name, f"{name} has no value ({flag['source']}), so your default applies")
    for treatment in treatments:
        if treatment.reason == "unknown_experiment":
            log.warn("unknown", f"the experiment {treatment.experiment!r} does not exist, so the default values apply")
    if names := treatments.unavailable | {t.experiment for t in treatments if t.reason == "unavailable"}:
        log.warn("unavailable", f"xpd cannot evaluate {', '.join(sorted(names))} during an outage, so your defaults apply")


def _to_list(keys: Sequence[str]) -> list[str]:
    return [keys] if isinstance(keys, str) else list(keys)
