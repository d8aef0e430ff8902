"""Units, their validation, and signed user tokens."""

import hmac
import numbers
import re
import time
from typing import NamedTuple, Union
from uuid import UUID

ID = Union[str, int, UUID]

MAX_ID_BYTES = 256
MAX_TOKEN_LIFETIME = 31 * 24 * 3600

# The texts that programming languages print for a missing value. xpd rejects them, because many users would share one ID.
PLACEHOLDER_IDS = {
    "", "undefined", "null", "NULL", "(null)", "None", "nil", "<nil>", "<no value>", "NaN", "[object Object]", "[object Promise]",
}


class Unit(NamedTuple):
    """The entity that an experiment randomizes, such as Unit("company", "acme"). A plain ID means a unit of type "user"."""

    type: str
    id: ID


UnitLike = Union[Unit, ID]


def parse_unit(unit: UnitLike) -> Unit:
    """Return the unit with its ID as a string, or raise ValueError."""
    unit_type, unit_id = unit if isinstance(unit, Unit) else ("user", unit)
    text = format_id("the unit ID", unit_id)
    if text.strip() in PLACEHOLDER_IDS:
        raise ValueError(f"the unit ID {text!r} is a placeholder for a missing ID: give each visitor a unique ID")
    if re.search("[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufffd]", text) or len(text.encode()) > MAX_ID_BYTES:
        raise ValueError(f"the unit ID must be valid Unicode of at most {MAX_ID_BYTES} bytes, without control characters")
    return Unit(check_key("the unit type", unit_type), text)


def format_id(name: str, value: object) -> str:
    """Return an ID as a string. A float is refused, because 12.0 and 12 would be two different IDs."""
    if isinstance(value, str):
        return value
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, numbers.Integral) and not isinstance(value, bool):
        return str(int(value))
    raise ValueError(f"{name} must be a str, an int or a UUID, not {type(value).__name__}")


def check_key(name: str, key: object) -> str:
    if not isinstance(key, str) or not re.fullmatch("[a-z0-9_-]{1,64}", key):
        raise ValueError(f"{name} {key!r} must have 1 to 64 characters from a-z, 0-9, _ and -")
    return key


def sign_user_token(signing_key: str, unit: UnitLike, *other_units: Unit, expires_in: float = 12 * 3600) -> str:
    """Return a token with which a browser can get treatments and send events for this user only.

    `signing_key` is the output of `xpd token signing-key`, and must never leave your servers. `other_units` are the user's IDs of
    other types. `expires_in` is in seconds, at most 31 days. The IDs are not encrypted. An invalid argument raises ValueError.
    """
    signing_key = signing_key.strip()
    name, colon, _ = signing_key.partition(":")
    if not colon:  # This may be the server's own token, which must not reach a browser.
        raise ValueError("the signing key is invalid: use the output of xpd token signing-key")
    if not 0 < expires_in <= MAX_TOKEN_LIFETIME:
        raise ValueError(f"expires_in is {expires_in}, but must be a positive number of seconds, at most 31 days")
    text = f"{name}:{int(time.time() + expires_in)}"
    for parsed in map(parse_unit, (unit, *other_units)):
        text += ":" + parsed.type + ":" + format_id("the unit ID", parsed.id).encode().hex()
    return text + ":" + hmac.new(signing_key.encode(), text.encode(), "sha256").hexdigest()
