"""The results of a request for treatments."""

from dataclasses import dataclass, field
from typing import Any, Iterator, Mapping, Optional, TypeVar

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

    def value(self, name: str, default: T) -> T:
        """Return a parameter of the treatment, or `default` if the parameter is missing or has another type than `default`."""
        return _value_or(self.values.get(name), default)


@dataclass(frozen=True)
class Treatments:
    """A unit's treatments in several experiments. Iterate over the treatments, or index them by experiment key."""

    by_experiment: Mapping[str, Treatment] = field(default_factory=dict)
    values: Mapping[str, Any] = field(default_factory=dict)
    error: Optional[Exception] = None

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


def parse_treatments(unit: Unit, response: Mapping[str, Any]) -> Treatments:
    by_experiment = {
        t["experiment"]: Treatment(t["experiment"], t["reason"], t.get("treatment"), t.get("values") or {}, t.get("run", 0), unit)
        for t in response["treatments"]
    }
    return Treatments(by_experiment, response.get("values") or {})


def _value_or(value: Any, default: T) -> T:
    # JSON has one number type, so 4 and 4.0 are the same parameter value.
    if type(default) is float and type(value) is int:
        value = float(value)
    elif type(default) is int and type(value) is float and value.is_integer():
        value = int(value)
    matches = value is not None and (default is None or type(value) is type(default))
    result: T = value if matches else default
    return result
