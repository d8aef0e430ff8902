package experiment

import "slices"

// Outcome says which treatment units get after an experiment stops. By default, no unit gets a treatment.
//
//openapi:closed
type Outcome struct {
	Ship string `json:"ship,omitempty"` // The treatment to ship: to everyone, unless tested_audience is set.
	Keep bool   `json:"keep,omitempty"` // Units keep the treatments that they have.

	// Ship only to units that are in the experiment's domain, meet its prerequisites and match its targeting rule. Rejected while a
	// node runs an older version of xpd.
	TestedAudience bool `json:"tested_audience,omitempty"`
}

// ShipsToEveryone reports whether a treatment is shipped regardless of the experiment's audience.
func (o Outcome) ShipsToEveryone() bool { return o.Ship != "" && !o.TestedAudience }

// ShipsWithdrawnTreatment reports whether the experiment ships a treatment that was withdrawn (Treatment.Emptied).
func (e *Experiment) ShipsWithdrawnTreatment() bool {
	return slices.ContainsFunc(e.Treatments, func(t Treatment) bool { return t.Emptied && t.Key == e.Outcome.Ship })
}

func (o Outcome) validate(treatments []Treatment) error {
	if o.Ship == "" && o.TestedAudience {
		return invalid("tested_audience", "requires ship, which names the treatment to ship")
	}
	if o.Ship == "" {
		return nil
	}
	if o.Keep {
		return invalid("keep", "cannot be combined with ship, which replaces the units' treatments with the shipped treatment")
	}
	for _, t := range treatments {
		if t.Key == o.Ship {
			return nil
		}
	}
	return invalid("ship", "the experiment has no treatment %q", o.Ship)
}
