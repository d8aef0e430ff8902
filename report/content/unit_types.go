package content

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// OtherUnitType says that most events of a type name another unit type than the experiment's, and so count for no unit.
//
//openapi:inline
type OtherUnitType struct {
	Event    string  `json:"event"`
	UnitType string  `json:"unit_type"` // The unit type that most of the events name.
	Expected string  `json:"expected"`  // The unit type of the experiment.
	Share    float64 `json:"share"`     // The share of the events that name the other type, in a sample.
}

func (o OtherUnitType) warning() string {
	return fmt.Sprintf("In a sample, %s of the events %q name a unit of the type %s, but the experiment compares units of the type %s. Its metrics do not count "+
		"these events. Send each such event also for the %[4]s.", words.Percent(o.Share), o.Event, o.UnitType, o.Expected)
}

// LookalikeIDs says that some exposed units have events under another spelling of their ID, which do not count.
//
//openapi:inline
type LookalikeIDs struct {
	Units  int64 `json:"units"`
	Sample int64 `json:"sample"` // The number of exposed units that were checked.
}

func (l LookalikeIDs) warning() string {
	return fmt.Sprintf("For %s in a sample of %s, some events name an ID that differs only in upper and lower case, in zeros or in a trailing space. These events do not count, "+
		"because IDs must match exactly. Send or import the events with the IDs of the exposures, or merge the IDs.", words.CountNoun(l.Units, "unit"), words.Count(l.Sample))
}
