package experiment

import "time"

// Tester is a unit that tries a treatment out.
type Tester struct {
	Unit      Unit // zero if an earlier xpd has stored it, which kept no id
	Treatment string
	Since     time.Time
}

// Exclusion is a unit that no report counts.
type Exclusion struct {
	Unit   Unit
	Reason string
	Since  time.Time
}
