"""Converts the application's values to JSON. Events are encoded when they are queued, so one bad value cannot fail a batch."""

import json
import math
import numbers
import re
import time
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Any, Callable, Mapping, Optional, Union
from uuid import UUID, uuid4

from ._errors import ThrottledLog

Number = Union[int, float, Decimal]

MAX_PROPERTY_BYTES = 256
ROUNDING_ERROR = 1e-4  # 19.99 * 100 is 1998.9999999999998, which means 1999


def encode_json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), allow_nan=False).encode()


def format_now() -> str:
    return datetime.fromtimestamp(time.time(), timezone.utc).isoformat()


def format_microseconds(since_epoch: int) -> str:
    return (datetime.fromtimestamp(0, timezone.utc) + timedelta(microseconds=since_epoch)).isoformat()


def format_time(moment: datetime, log: ThrottledLog) -> str:
    if not isinstance(moment, datetime):
        raise ValueError(f"occurred_at must be a datetime, not {type(moment).__name__}")
    if moment.utcoffset() is None:
        log.warn("naive", "a datetime without a time zone is read as this host's local time: pass an aware datetime instead")
    return moment.astimezone(timezone.utc).isoformat()


def generate_event_id() -> str:
    """Return a time-ordered UUID (version 7), which xpd stores more cheaply than a random UUID."""
    return str(UUID(f"{int(time.time() * 1000):012x}7{uuid4().hex[13:]}"))


def format_event_id(event_id: object) -> str:
    try:
        return str(UUID(str(event_id)))
    except ValueError:
        raise ValueError(f"event_id is {event_id!r}, but must be a UUID: pass an order number as order_id instead") from None


def convert_number(name: str, value: object) -> Union[int, float]:
    if isinstance(value, bool) or not isinstance(value, (numbers.Real, Decimal)) or not math.isfinite(value):
        raise ValueError(f"{name} must be a finite number, not {value!r}")
    return int(value) if isinstance(value, numbers.Integral) else float(value)


def convert_amount(name: str, value: object) -> int:
    number = convert_number(name, value)
    if abs(number - round(number)) > ROUNDING_ERROR:
        raise ValueError(f"{name} is {value}, but must be a whole number of minor units: pass 1999 for 19.99 EUR")
    return round(number)


def convert_scalar(value: object) -> object:
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, (str, bool)):
        return value
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Decimal) and abs(convert_number("the value", value)) >= 2**53 and value == int(value):
        value = int(value)  # A float would lose digits.
    if isinstance(value, int) and not -2**63 <= value < 2**63:
        return str(value)  # xpd would round the number.
    if isinstance(value, (numbers.Real, Decimal)):
        return convert_number("the value", value)
    raise ValueError(f"the value must be a string, a number or a boolean, not {type(value).__name__}")


def convert_attributes(attributes: Mapping[str, object], log: ThrottledLog) -> dict[str, object]:
    def convert_item(item: object) -> object:
        # timestamp() in a targeting rule needs a time zone.
        return format_time(item, log) if isinstance(item, datetime) and item.utcoffset() is None else convert_scalar(item)

    def convert(value: object) -> object:
        return [convert_item(item) for item in value] if isinstance(value, (list, tuple, set, frozenset)) else convert_item(value)

    return convert_fields("attribute", attributes, convert, log)


def convert_property(value: object) -> object:
    scalar = convert_scalar(value)
    if isinstance(scalar, str) and len(scalar.encode()) > MAX_PROPERTY_BYTES:
        raise ValueError(f"the value is longer than {MAX_PROPERTY_BYTES} bytes")
    return scalar


def convert_fields(
    kind: str, fields: Optional[Mapping[str, object]], convert: Callable[[object], object], log: ThrottledLog,
) -> dict[str, object]:
    """Convert attributes or properties. An invalid field is dropped with a warning, so that the rest of the request still counts."""
    converted = {}
    for name, value in dict(fields or {}).items():
        try:
            if value is not None:
                converted[name] = convert(value)
        except (ValueError, OverflowError) as error:
            log.warn(kind, f"the {kind} {name!r} is ignored: {error}")
    return converted


def check_money(event: Mapping[str, Any]) -> None:
    if event["type"] != "purchase":
        if event.keys() & {"items_total", "discounts", "currency", "order_id"}:
            raise ValueError('only an event of type "purchase" can have items_total, discounts, currency or order_id')
    elif "items_total" not in event or not re.fullmatch("[A-Z]{3}", event.get("currency", "")):
        raise ValueError('a purchase needs items_total, and a currency code such as "EUR"')
