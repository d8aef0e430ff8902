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
