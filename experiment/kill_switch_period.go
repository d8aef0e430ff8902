package experiment

import "time"

// KillSwitchPeriod is a period in which a kill switch kept all units from getting their treatments, or in which one treatment was
// withdrawn from its units.
type KillSwitchPeriod struct {
	Flag   string    `json:"flag,omitempty"` // The flag that was switched off. Absent for the experiment's own kill switch.
	From   time.Time `json:"from"`
	To     time.Time `json:"to,omitzero"`      // Absent while the period lasts.
	Author string    `json:"author,omitempty"` // Who activated the kill switch.
	Reason string    `json:"reason,omitempty"`

	Treatment string `json:"treatment,omitempty"` // The treatment that was withdrawn. Absent for a kill switch.
}

// Subject names what was switched off: "the experiment", a flag or a treatment.
func (p KillSwitchPeriod) Subject() string {
	if p.Treatment != "" {
		return "the treatment " + p.Treatment
	}
	if p.Flag == "" {
		return "the experiment"
	}
	return "the flag " + p.Flag
}

// Describe returns all fields of the period in one line, with the times in the given format.
func (p KillSwitchPeriod) Describe(format func(time.Time) string) string {
	action := "switched off"
	if p.Treatment != "" {
		action = "withdrawn"
	}
	text := p.Subject() + " has been " + action + " since " + format(p.From)
	if !p.To.IsZero() {
		text = p.Subject() + " was " + action + " from " + format(p.From) + " to " + format(p.To)
	}
	if p.Author != "" {
		text += ", by " + AuthorName(p.Author)
	}
	if p.Reason != "" {
		text += ": " + p.Reason
	}
	return text
}
