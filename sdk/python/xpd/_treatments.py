"""The results of a request for treatments."""

from copy import deepcopy
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Iterator, Mapping, Optional, TypeVar

from ._html import format_options_element
from ._units import Unit

T = TypeVar("T")


@dataclass(frozen=True)
class Treatment:
    """A unit's treatment (variant) in one experiment. `key` is None if the unit has no treatment, and `reason` says why.

    If the request failed, `reason` is "error" and `error` has the cause.
    """

    experiment: str
    reason: str
    key: Optional[str] = None
    values: Mapping[str, Any] = field(default_factory=dict)
    run: int = 0
    unit: Optional[Unit] = None
    error: Optional[Exception] = None
    exposure_epoch: int = 0  # changes with every erasure, after which an exposure is not a repeat

    def value(self, name: str, default: T) -> T:
        """Return a copy of a parameter, or `default` if the parameter is missing or has another type than `default`."""
        return _value_or(self.values.get(name), default)


@dataclass(frozen=True)
class Treatments:
    """A unit's treatments in several experiments. Iterate over the treatments, or index them by experiment key.

    During an outage, `unavailable` names the flags and parameters whose values xpd does not know. `values` lacks these names.
    """

    by_experiment: Mapping[str, Treatment] = field(default_factory=dict)
    values: Mapping[str, Any] = field(default_factory=dict)
    error: Optional[Exception] = None
    unit: Optional[Unit] = None
    unavailable: frozenset[str] = frozenset()

    def __iter__(self) -> Iterator[Treatment]:
        return iter(self.by_experiment.values())

    def __contains__(self, experiment: object) -> bool:
        return experiment in self.by_experiment

    def __getitem__(self, experiment: str) -> Treatment:
        """Return the treatment in an experiment. An experiment that is not in the response has a Treatment without a key."""
        missing = Treatment(experiment, "error" if self.error else "unknown_experiment", error=self.error)
        return self.by_experiment.get(experiment, missing)

    def value(self, name: str, default: T) -> T:
        """Like Treatment.value, for the parameters of all treatments merged over the values of flags and domains."""
        return _value_or(self.values.get(name), default)

    def embed(self, *, token: Optional[str] = None) -> str:
        """Return the HTML element that gives these treatments and values to the browser SDK. `token` is a signed user token.

        The element is safe to insert into a page as it is. After a failed request, the page uses its defaults.
        """
        treatments = [
            {"experiment": t.experiment, "treatment": t.key, "reason": t.reason, "run": t.run, "exposure_epoch": t.exposure_epoch}
            for t in self if t.key
        ]
        unit = self.unit and self.unit._asdict()
        return format_options_element({"unit": unit, "token": token or "", "treatments": treatments, "values": dict(self.values)})


def parse_treatments(unit: Unit, response: Mapping[str, Any]) -> Treatments:
    by_experiment = {
        t["experiment"]: Treatment(
            t["experiment"], t["reason"], t.get("treatment"), t.get("values") or {}, t.get("run", 0), unit,
            exposure_epoch=t.get("exposure_epoch", 0),
        )
        for t in response["treatments"]
    }
    # Older nodes and edges report an unavailable flag only by its source, and send the flag's default as the value.
    unavailable = frozenset(f["flag"] for f in response.get("flags", ()) if f["source"] == "unavailable")
    unavailable |= frozenset(response.get("unavailable", ()))
    values = {name: value for name, value in (response.get("values") or {}).items() if name not in unavailable}
    return Treatments(by_experiment, values, unit=unit, unavailable=unavailable)


def convert_value(value: Any, default: object) -> Any:
    """Return a copy of a JSON value in the type of `default`, or None if the types do not match."""
    if type(value) in (int, float):
        # JSON has one number type. A default of 0 therefore accepts 0.15, and 4.0 is the same value as 4.
        if type(default) is int:
            return int(value) if value == int(value) else value
        if type(default) is float:
            return float(value)
        if isinstance(default, Decimal):
            return Decimal(str(value))
    default_type = dict if isinstance(default, Mapping) else list if type(default) is tuple else type(default)
    return deepcopy(value) if default is None or type(value) is default_type else None


def _value_or(value: Any, default: T) -> T:
    converted: Optional[T] = convert_value(value, default)
    return default if converted is None else converted
