package experiment

import "time"

// Tester is a unit with a forced treatment.
type Tester struct {
	Unit      Unit // zero if stored by an earlier xpd, which did not keep the ID
	Treatment string
	Since     time.Time
}

// Exclusion is a unit that all reports exclude.
type Exclusion struct {
	Unit   Unit
	Reason string
	Since  time.Time
}
