package oracle

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// Violation is a promise that was broken.
type Violation struct {
	Check   string       `json:"check"`
	Unit    *client.Unit `json:"unit,omitempty"`
	Text    string       `json:"text"`
	Answers []string     `json:"answers,omitempty"` // that contradict each other
}

func (v Violation) String() string {
	text := v.Check + ": "
	if v.Unit != nil {
		text += fmt.Sprintf("%s %q: ", v.Unit.Type, v.Unit.ID)
	}
	return strings.Join(append([]string{text + v.Text}, v.Answers...), "\n    ")
}

// Question is what was asked, and when.
type Question struct {
	Person     world.Person
	Device     bool // the device was named too
	Attributes world.Attributes
	All        bool // of the experiments
	Began      time.Time
	Ended      time.Time
	Shop       *Shop // that answered in its own process; nil: a node did
}

// unit returns the one that an experiment on units of a type goes by, nil if none was sent.
func (q Question) unit(unitType string) *client.Unit {
	switch {
	case unitType == world.User:
		return &q.Person.User
	case unitType == world.Device && q.Device:
		return &q.Person.Device
	}
	return nil
}

// sight is one treatment that a unit was told of.
type sight struct {
	began, ended time.Time
	t            client.Treatment
}

type run struct {
	experiment string
	no         int
}

// unit is all that is known about one.
type unit struct {
	client.Unit

	no     int
	family string
	sent   []world.Attributes
	asked  bool
	told   map[run]sight // the first time that it was told its treatment
	toldBy map[run]*Shop // then
	local  bool          // it has asked a shop
	rows   []*row        // as they are stored at the end
	clues  map[string]*clues
	held   map[string]sight // by domain
	claims []sight          // it was said to be in another experiment of the layer
	seen   []exposure
	saw    []sight // exposures that were left to a Recorder
	events []Happened
	absent string // why no report counts it
}

type exposure struct {
	experiment string
	at         time.Time
}

// Judge compares answers. It is not safe for concurrent use.
type Judge struct {
	start    time.Time
	layers   map[string]layer
	segments map[string]map[string]bool // users by segment
	testers  map[string]map[client.Unit]string
	stories  map[string]*story
	units    map[client.Unit]*unit
	holdouts map[string]int // units of SlotCount, by domain
	draws    *Draws
	flushes  map[string][]flush // by shop
	oldest   time.Duration      // that the definitions of a shop have been

	// Checked counts what was compared, by check.
	Checked map[string]int
	// Found is what was wrong, with at most maxFound of each check.
	Found []Violation
	// Wrong counts all that was, by check.
	Wrong map[string]int
	// Latest is how long after an edit a node went by the version before.
	Latest time.Duration
	// Unheard counts units that were turned away for other attributes before their enrolment could be known.
	Unheard int
}

type layer struct{ unitType, domain string }

const maxFound = 5

// New returns a Judge of a world that begins so.
func New(w world.World, o world.Opening) *Judge {
	j := &Judge{
		start: w.Start, layers: map[string]layer{}, segments: map[string]map[string]bool{}, testers: map[string]map[client.Unit]string{},
		stories: map[string]*story{}, units: map[client.Unit]*unit{}, holdouts: map[string]int{}, draws: NewDraws(),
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

func (j *Judge) complain(check string, u *unit, text string, sights ...sight) {
	j.Wrong[check]++
	if j.Wrong[check] > maxFound {
		return
	}
	v := Violation{Check: check, Text: text}
	if u != nil {
		v.Unit = &u.Unit
	}
	for _, s := range sights {
		v.Answers = append(v.Answers, j.tell(s))
	}
	j.Found = append(j.Found, v)
}

func (j *Judge) tell(s sight) string {
	what := string(s.t.Reason)
	if s.t.Treatment != "" {
		what = fmt.Sprintf("%s of run %d, %s", s.t.Treatment, s.t.Run, s.t.Reason)
	}
	return fmt.Sprintf("%.3f to %.3f s: %s by version %d: %s",
		s.began.Sub(j.start).Seconds(), s.ended.Sub(j.start).Seconds(), s.t.Experiment, s.t.Version, what)
}

// Edited notes the version that an edit led to.
func (j *Judge) Edited(e client.Experiment, asked, known time.Time) {
	s := j.stories[e.Key]
	if s == nil {
		s = &story{byVersion: map[int64]*edition{}}
		j.stories[e.Key] = s
	}
	s.add(e, asked, known)
}

// Experiments returns the latest version of each.
func (j *Judge) Experiments() map[string]client.Experiment {
	out := make(map[string]client.Experiment, len(j.stories))
	for key, s := range j.stories {
		out[key] = s.last.Experiment
	}
	return out
}

func (j *Judge) unitOf(u client.Unit, family string) *unit {
	found := j.units[u]
	if found == nil {
		found = &unit{
			Unit: u, no: len(j.units), family: family, told: map[run]sight{}, toldBy: map[run]*Shop{}, clues: map[string]*clues{}, held: map[string]sight{},
		}
		j.units[u] = found
	}
	return found
}
