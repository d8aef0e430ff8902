package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// Names of the checks.
const (
	checkVersion  = "edits are in force"
	checkOnce     = "treatments are for ever"
	checkReason   = "reasons fit the rules"
	checkLayer    = "one experiment of a layer"
	checkSlots    = "slots are for ever"
	checkEnrolled = "who may be enrolled"
	checkStored   = "what was told is stored"
	checkExposure = "exposures"
	checkEvents   = "events"
	checkChance   = "shares and independence"
	checkReport   = "reports"
	checkValues   = "values"
)

// Answer judges one answer. They come in the order in which they ended, after all edits that
// were answered until then.
func (j *Judge) Answer(q Question, got client.Answer) {
	taken := map[string]sight{} // by layer
	first := map[string]bool{}
	j.heardOf(q)
	for _, t := range got.Treatments {
		s := j.stories[t.Experiment]
		if s == nil || t.Reason == "unknown_experiment" && s.unknownTo(q) {
			continue // somebody else's, or too new
		}
		seen := sight{q.Began, q.Ended, t}
		e := s.byVersion[t.Version]
		if e == nil {
			j.complain(checkVersion, nil, "nobody made this version", seen)
			continue
		}
		u := j.about(q, j.layers[e.Layer].unitType, seen)
		if u == nil {
			continue
		}
		if !u.asked {
			first[j.layers[e.Layer].unitType] = true
		}
		j.version(q, u, e, seen)
		j.treatment(q, u, e, seen)
		if string(t.Reason) != "assigned" {
			continue
		}
		j.Checked[checkLayer]++
		if other, both := taken[e.Layer]; both {
			j.complain(checkLayer, u, "it is in two experiments of "+e.Layer, other, seen)
		}
		taken[e.Layer] = seen
	}
	for unitType := range first {
		u := j.units[*q.unit(unitType)]
		u.asked = true
		if q.All {
			j.traffic(q, u, got.Treatments)
		}
	}
	j.values(q, got)
}

// Unanswered notes a question that was given up. It may have enrolled its units all the same.
func (j *Judge) Unanswered(q Question) {
	for _, unitType := range []string{world.User, world.Device} {
		if id := q.unit(unitType); id != nil {
			j.sender(q, *id)
		}
	}
}

// about returns the unit that an answer is about, nil if the question names none of its type.
func (j *Judge) about(q Question, unitType string, seen sight) *unit {
	id := q.unit(unitType)
	if id == nil {
		if seen.t.Reason != "wrong_unit_type" {
			j.complain(checkReason, nil, "no "+unitType+" was named", seen)
		}
		return nil
	}
	return j.sender(q, *id)
}

// sender returns one of the units of a question, which is then known to have sent its attributes.
func (j *Judge) sender(q Question, id client.Unit) *unit {
	u := j.unitOf(id, q.Person.Family)
	u.local = u.local || q.Shop != nil
	if !slices.Contains(u.sent, q.Attributes) {
		u.sent = append(u.sent, q.Attributes)
	}
	return u
}

// version holds an answer against the edits.
func (j *Judge) version(q Question, u *unit, e *edition, s sight) {
	j.Checked[checkVersion]++
	if j.redrawn(q, e, s) {
		j.complain(checkLease, u, "an edit that redraws it was made before", s)
	}
	if late := e.over(q.knows()); late > 0 {
		if j.Latest = max(j.Latest, late); late > lag {
			j.complain(checkVersion, u, fmt.Sprintf("version %d had replaced it %s before", e.next.Version, late), s)
		}
	}
	if s.ended.Add(skew).Before(e.asked) {
		j.complain(checkVersion, u, "the version was made later", s)
	}
}

// treatment holds an answer against what the unit was told before, and against the rules.
func (j *Judge) treatment(q Question, u *unit, e *edition, s sight) {
	c := circumstances{j: j, q: q, unit: u, edition: e}
	if e.Run != nil {
		if told, ok := u.told[run{e.Key, e.Run.No}]; ok {
			c.told = &told
		}
	}
	reason := string(s.t.Reason)
	if reason == "lease_ended" {
		j.leaseEnded(q, u, e, s)
		return
	}
	if c.told != nil && j.unheard(q, u, run{e.Key, e.Run.No}) && slices.Contains([]string{"not_eligible", "rule_failed", "prerequisite", "ended"}, reason) {
		if c.told.ended.Before(q.Began) {
			j.Unheard++
		}
		c.told = nil
	}
	if reason == "assigned" {
		j.Checked[checkOnce]++
		in := run{e.Key, s.t.Run}
		if told, ok := u.told[in]; !ok {
			u.told[in], u.toldBy[in] = s, q.Shop
		} else if told.t.Treatment != s.t.Treatment {
			j.complain(checkOnce, u, "two treatments of one run", told, s)
		}
	}
	j.Checked[checkReason]++
	if wrong := c.wrong(s.t); wrong != "" {
		sights := []sight{s}
		if c.told != nil {
			sights = []sight{*c.told, s}
		}
		j.complain(checkReason, u, wrong, sights...)
		return
	}
	switch reason {
	case "layer_claimed":
		u.claims = append(u.claims, s)
	case "holdout":
		if d := j.layers[e.Layer].domain; d != "" {
			u.held[d] = s
		}
	}
	j.slot(u, e, s)
}

// values checks that what to show in one piece has the values of every treatment. Experiments
// of the world name their values apart.
func (j *Judge) values(q Question, got client.Answer) {
	j.Checked[checkValues]++
	for _, t := range got.Treatments {
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			if got.Values[name] != t.Values[name] && !strings.HasPrefix(name, "teaser.") {
				j.complain(checkValues, j.units[q.Person.User], "the answer as a whole lacks "+name, sight{q.Began, q.Ended, t})
			}
		}
	}
}

// Exposed judges what became of confirmations.
func (j *Judge) Exposed(q Question, got []client.Exposure) {
	u := j.unitOf(q.Person.User, q.Person.Family)
	for _, x := range got {
		s := j.stories[x.Experiment]
		if s == nil {
			continue
		}
		j.Checked[checkExposure]++
		switch string(x.Result) {
		case "confirmed", "already":
			if x.ExposedAt == nil {
				j.complain(checkExposure, u, x.Experiment+" was seen at no time")
				continue
			}
			u.seen = append(u.seen, exposure{x.Experiment, *x.ExposedAt})
		case "not_assigned":
			for no := range 100 {
				told, ok := u.told[run{x.Experiment, no}]
				if ok && told.ended.Before(q.Began) && j.certain(s, no, q) {
					j.complain(checkExposure, u, "the exposure was not taken: not_assigned", told)
				}
			}
		default:
			j.complain(checkExposure, u, fmt.Sprintf("%s: %s", x.Experiment, x.Result))
		}
	}
}

// certain reports whether a run was the current one throughout a question, on every node.
func (j *Judge) certain(s *story, no int, q Question) bool {
	e := s.last
	return e.Run != nil && e.Run.No == no && e.Run.StartedAt.Before(q.Began.Add(-lag))
}

// Happened is an event that the service has acknowledged.
type Happened struct {
	world.Event

	At time.Time
}

// Acted notes an event of a user.
func (j *Judge) Acted(p world.Person, e Happened) {
	j.Checked[checkEvents]++
	u := j.unitOf(p.User, p.Family)
	u.events = append(u.events, e)
}

// Excluded notes that no report may count a unit.
func (j *Judge) Excluded(u client.Unit, why string) {
	if known := j.units[u]; known != nil {
		known.absent = why
	}
}
