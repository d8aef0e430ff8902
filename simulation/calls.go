package simulation

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Call is one observation of a write-once register: a unit's treatment in a run, or the time of its exposure. Requests
// without a response are not recorded. If such a request wrote a value, only later observations can reveal it.
type Call struct {
	Place string // the register's name, which includes the unit and the experiment
	Value string // the observed value; empty if a table read found no row
	Read  bool   // a direct table read after the load, which cannot write the register
	Began time.Time
	Ended time.Time
}

// recordTreatmentCalls adds a Call for each assignment in a response.
func (j *journal) recordTreatmentCalls(unit int, got []client.Treatment, began, ended time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, t := range got {
		if t.Reason == experiment.ReasonAssigned {
			j.calls = append(j.calls, Call{
				Place: j.treatmentRegister(membership{unit, t.Experiment}), Value: assignment{t.Treatment, t.Run}.String(), Began: began, Ended: ended,
			})
		}
	}
}

// recordExposureCalls adds a Call for each exposure time in a response.
func (j *journal) recordExposureCalls(unit int, got []client.Exposure, began, ended time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, x := range got {
		if x.ExposedAt != nil {
			j.calls = append(j.calls, Call{
				Place: j.exposureRegister(membership{unit, x.Experiment}), Value: formatMicroseconds(*x.ExposedAt), Began: began, Ended: ended,
			})
		}
	}
}

// recordRead adds a Call for a value that was read from the tables, or for "" if the row is missing. The caller holds
// mu.
func (j *journal) recordRead(register, value string) {
	now := time.Now()
	j.calls = append(j.calls, Call{Place: register, Value: value, Read: true, Began: now, Ended: now})
}

func (j *journal) treatmentRegister(m membership) string {
	return fmt.Sprintf("treatment of %s in %s", j.unitID(m.unit), m.experiment)
}

func (j *journal) exposureRegister(m membership) string {
	return fmt.Sprintf("exposure of %s to %s", j.unitID(m.unit), m.experiment)
}

func (d assignment) String() string { return fmt.Sprintf("%s of run %d", d.treatment, d.run) }

// formatMicroseconds formats a time with PostgreSQL's precision.
func formatMicroseconds(t time.Time) string {
	return t.UTC().Truncate(time.Microsecond).Format("2006-01-02T15:04:05.000000Z")
}
