package oracle

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// Violation describes a violated guarantee.
type Violation struct {
	Check   string       `json:"check"`
	Unit    *client.Unit `json:"unit,omitempty"`
	Text    string       `json:"text"`
	Answers []string     `json:"answers,omitempty"` // the conflicting responses
}

func (v Violation) String() string {
	text := v.Check + ": "
	if v.Unit != nil {
		text += fmt.Sprintf("%s %q: ", v.Unit.Type, v.Unit.ID)
	}
	return strings.Join(append([]string{text + v.Text}, v.Answers...), "\n    ")
}

// Question describes a treatment request and its timing.
type Question struct {
	Person     world.Person // the simulated user
	Device     bool         // the request also included the device unit
	Attributes world.Attributes
	All        bool // the request was for all experiments
	Began      time.Time
	Ended      time.Time
	Shop       *Shop // the SDK process that evaluated the request locally; nil if a node responded
}

// unit returns the request's unit of the given type, or nil if the request had none.
func (q Question) unit(unitType string) *client.Unit {
	switch {
	case unitType == world.User:
		return &q.Person.User
	case unitType == world.Device && q.Device:
		return &q.Person.Device
	}
	return nil
}

// observation is one treatment in a response, with the timing of the request.
type observation struct {
	began, ended time.Time // when the request was sent and when its response arrived
	t            client.Treatment
}

// run identifies one run of an experiment by the experiment's key and the run's number.
type run struct {
	experiment string
	no         int
}

// unit holds everything that the oracle knows about one unit.
type unit struct {
	client.Unit

	no                int                         // the order in which the oracle first saw the unit
	family            string                      // the format of the unit's ID, such as "UUIDs"
	sentAttributes    []world.Attributes          // the distinct attributes of the unit's requests
	hasRequested      bool                        // the unit has received a response before
	assigned          map[run]observation         // the first response with the unit's treatment in each run
	assignedBy        map[run]*Shop               // the SDK process that gave that response; nil for a node
	local             bool                        // the unit has used local evaluation
	rows              []*row                      // the assignments that are stored at the end
	slotsByLayer      map[string]*slotConstraints // the traffic slots that the unit can still have
	heldOut           map[string]observation      // responses that put the unit in a holdout, by domain
	claims            []observation               // responses with the reason layer_claimed: the unit is in another experiment of the layer
	exposures         []exposure                  // the exposures that a node acknowledged
	bufferedExposures []observation               // exposures that were passed to a Recorder
	events            []Happened                  // the acknowledged events
	exclusionReason   string                      // why reports must exclude the unit; "" if they must not
}

type exposure struct {
	experiment string
	at         time.Time
}

// Judge is the test oracle, which checks responses for consistency. It is not safe for concurrent use.
type Judge struct {
	start            time.Time
	layers           map[string]layer
	segments         map[string]map[string]bool        // users by segment
	testers          map[string]map[client.Unit]string // forced treatments, by experiment and unit
	histories        map[string]*history               // the versions of each experiment, by its key
	units            map[client.Unit]*unit
	holdouts         map[string]int     // holdout size out of world.SlotCount, by domain
	draws            *Draws             // the bucketing results, for the statistical tests
	flushes          map[string][]flush // when each SDK process's local assignments were known to be stored, by Shop.Name
	maxDefinitionAge time.Duration      // the greatest observed age of an SDK process's definitions

	// Checked counts the comparisons of each check.
	Checked map[string]int
	// Found lists the violations, at most maxFound for each check.
	Found []Violation
	// Wrong counts all violations of each check.
	Wrong map[string]int
	// Latest is the longest time for which a replaced version was still used.
	Latest time.Duration
	// Unheard counts the enrolled units that were rejected because of different attributes, by an evaluator that could
	// not know of their enrollment yet.
	Unheard int
}

type layer struct{ unitType, domain string }

// maxFound limits how many violations of each check are described in Judge.Found.
const maxFound = 5

// New returns a Judge for the simulated workload w, whose initial layers, domains, segments and testers are in o.
func New(w world.World, o world.Opening) *Judge {
	j := &Judge{
		start: w.Start, layers: map[string]layer{}, segments: map[string]map[string]bool{}, testers: map[string]map[client.Unit]string{},
		histories: map[string]*history{}, units: map[client.Unit]*unit{}, holdouts: map[string]int{}, draws: NewDraws(),
		flushes: map[string][]flush{}, Checked: map[string]int{}, Wrong: map[string]int{},
	}
	for _, l := range o.Layers {
		j.layers[l.Key] = layer{l.UnitType, l.Domain}
	}
	for _, d := range o.Domains {
		j.holdouts[d.Key] = d.Holdout
	}
	for _, s := range o.Segments {
		j.segments[s.Key] = map[string]bool{}
		for _, id := range s.Users {
			j.segments[s.Key][id] = true
		}
	}
	for _, t := range o.Testers {
		if j.testers[t.Experiment] == nil {
			j.testers[t.Experiment] = map[client.Unit]string{}
		}
		j.testers[t.Experiment][t.Unit] = t.Treatment
	}
	return j
}

// addViolation counts a violation of the named check, and describes it in j.Found up to maxFound times per check. u is the affected
// unit or nil, and observations are the conflicting responses.
func (j *Judge) addViolation(check string, u *unit, text string, observations ...observation) {
	j.Wrong[check]++
	if j.Wrong[check] > maxFound {
		return
	}
	v := Violation{Check: check, Text: text}
	if u != nil {
		v.Unit = &u.Unit
	}
	for _, s := range observations {
		v.Answers = append(v.Answers, j.formatObservation(s))
	}
	j.Found = append(j.Found, v)
}

func (j *Judge) formatObservation(s observation) string {
	outcome := string(s.t.Reason)
	if s.t.Treatment != "" {
		outcome = fmt.Sprintf("%s of run %d, %s", s.t.Treatment, s.t.Run, s.t.Reason)
	}
	return fmt.Sprintf("%.3f to %.3f s: %s, version %d: %s",
		s.began.Sub(j.start).Seconds(), s.ended.Sub(j.start).Seconds(), s.t.Experiment, s.t.Version, outcome)
}

// Edited records the experiment version that an edit created. The edit was sent at sentAt and acknowledged at ackedAt.
func (j *Judge) Edited(e client.Experiment, sentAt, ackedAt time.Time) {
	s := j.histories[e.Key]
	if s == nil {
		s = &history{byVersion: map[int64]*version{}}
		j.histories[e.Key] = s
	}
	s.add(e, sentAt, ackedAt)
}

// Experiments returns the latest version of each experiment.
func (j *Judge) Experiments() map[string]client.Experiment {
	out := make(map[string]client.Experiment, len(j.histories))
	for key, s := range j.histories {
		out[key] = s.last.Experiment
	}
	return out
}

// unitOf returns the oracle's record of the unit u, and creates the record if necessary. family is the format of the unit's ID.
func (j *Judge) unitOf(u client.Unit, family string) *unit {
	found := j.units[u]
	if found == nil {
		found = &unit{
			Unit: u, no: len(j.units), family: family, assigned: map[run]observation{}, assignedBy: map[run]*Shop{}, slotsByLayer: map[string]*slotConstraints{}, heldOut: map[string]observation{},
		}
		j.units[u] = found
	}
	return found
}
