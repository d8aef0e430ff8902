package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// row is an assignment as it is stored.
type row struct {
	client.ExportedAssignment

	edition *edition // that drew it; nil if there is none
}

func (r *row) run() run { return run{r.Experiment, r.Run} }

// sight shows a row like an answer.
func (r *row) sight() sight {
	return sight{r.AssignedAt, r.AssignedAt, client.Treatment{
		Experiment: r.Experiment, Treatment: r.Treatment, Run: r.Run, Version: r.Version, Reason: "stored",
	}}
}

// Stored takes all assignments of an experiment, once nobody asks any more.
func (j *Judge) Stored(rows []client.ExportedAssignment) {
	for _, a := range rows {
		u := j.units[client.Unit{Type: a.UnitType, ID: a.Unit}]
		r := &row{a, j.stories[a.Experiment].byVersion[a.Version]}
		if u == nil {
			j.complain(checkEnrolled, nil, fmt.Sprintf("%s %q never asked", a.UnitType, a.Unit), r.sight())
			continue
		}
		u.rows = append(u.rows, r)
	}
}

// Finish compares all that was told with all that is stored, and tests what is left to chance.
// It returns the tests.
func (j *Judge) Finish() []Test {
	units := slices.SortedFunc(maps.Values(j.units), func(a, b *unit) int { return cmp.Compare(a.no, b.no) })
	for _, u := range units {
		slices.SortFunc(u.rows, func(a, b *row) int { return a.AssignedAt.Compare(b.AssignedAt) })
		j.kept(u)
		j.exposed(u)
		for i, r := range u.rows {
			j.Checked[checkEnrolled]++
			if wrong := j.enrolled(u, r); wrong != "" {
				j.complain(checkEnrolled, u, wrong, r.sight())
				continue
			}
			for _, before := range u.rows[:i] {
				j.apart(u, before, r)
			}
			j.draw(u, r)
		}
	}
	tests := j.draws.Tests()
	j.Checked[checkChance] += len(tests)
	for _, t := range Holm(tests, Alpha) {
		j.complain(checkChance, nil, t.String())
	}
	return tests
}

// kept checks that nothing that the unit was told is missing or different.
func (j *Judge) kept(u *unit) {
	for _, in := range slices.SortedFunc(maps.Keys(u.told), func(a, b run) int { return cmp.Or(cmp.Compare(a.experiment, b.experiment), a.no-b.no) }) {
		j.Checked[checkStored]++
		i := slices.IndexFunc(u.rows, func(r *row) bool { return r.run() == in })
		switch {
		case i < 0:
			j.complain(checkStored, u, "the assignment is not stored", u.told[in])
		case u.rows[i].Treatment != u.told[in].t.Treatment:
			j.complain(checkStored, u, "another treatment is stored", u.told[in], u.rows[i].sight())
		}
	}
	for _, x := range u.seen {
		j.Checked[checkStored]++
		if !slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment == x.experiment && r.ExposedAt != nil && near(*r.ExposedAt, x.at)
		}) {
			j.complain(checkStored, u, fmt.Sprintf("the exposure to %s at %s is not stored", x.experiment, x.at))
		}
	}
	for _, claim := range u.claims {
		layer := j.stories[claim.t.Experiment].last.Layer
		if !slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment != claim.t.Experiment && j.stories[r.Experiment].last.Layer == layer && !r.AssignedAt.After(claim.ended.Add(skew))
		}) {
			j.complain(checkLayer, u, "it is in no other experiment of the layer", claim)
		}
	}
}

// enrolled returns why the version that drew a row cannot have done so, "" if it can.
func (j *Judge) enrolled(u *unit, r *row) string {
	e := r.edition
	if e == nil {
		return "nobody made the version that drew it"
	}
	arm := e.arm(r.Treatment)
	early, late := r.AssignedAt.Add(-skew), r.AssignedAt.Add(skew)
	eligible := slices.ContainsFunc(u.sent, func(a world.Attributes) bool {
		yes, _ := matches(e.Eligible, a, u.ID, j.segments)
		return yes
	})
	held, isHeld := u.held[j.layers[e.Layer].domain]
	switch {
	case !e.possible(r.AssignedAt) && !j.leased(u, e, r.AssignedAt):
		return "the version was not in force then"
	case !e.is("running") || e.SwitchedOff:
		return fmt.Sprintf("the experiment was %s, switched off: %t", e.State, e.SwitchedOff)
	case e.Run == nil || e.Run.No != r.Run:
		return "the run was another one"
	case arm == nil || arm.Weight == 0:
		return "the treatment took no new units"
	case e.Start != nil && late.Before(*e.Start), e.End != nil && early.After(*e.End):
		return "the experiment enrolled nobody at that time"
	case !eligible:
		return "the rule leaves it out: " + e.Eligible
	case j.testers[e.Key][u.Unit] != "":
		return "it tries a treatment out"
	case isHeld:
		return "it is held out: " + j.tell(held)
	case !j.met(u, e, r.AssignedAt):
		return "it has not the treatment that the experiment requires"
	}
	if slots, certain := e.open(r.AssignedAt); certain {
		j.clue(u, e, slots, r.sight())
	}
	return ""
}

// met reports whether the unit can have had what an experiment requires at a time.
func (j *Judge) met(u *unit, e *edition, at time.Time) bool {
	for _, need := range e.Requires {
		ok := slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment == need.Experiment && among(need.Treatments, r.Treatment) && !r.AssignedAt.After(at.Add(skew))
		})
		for in, told := range u.told { // by a shop, whose row came second
			ok = ok || u.local && in.experiment == need.Experiment && among(need.Treatments, told.t.Treatment) && !told.began.After(at.Add(skew))
		}
		for _, other := range j.stories[need.Experiment].at(at) {
			ok = ok || other.Outcome.Ship != "" && among(need.Treatments, other.Outcome.Ship)
		}
		if !ok {
			return false
		}
	}
	return true
}

// apart checks that the unit was not enrolled while another experiment of the layer had it.
func (j *Judge) apart(u *unit, before, r *row) {
	if before.edition == nil || before.Experiment == r.Experiment || before.edition.Layer != r.edition.Layer {
		return
	}
	j.Checked[checkLayer]++
	for _, e := range j.stories[before.Experiment].at(r.AssignedAt) {
		if !e.keeps() || e.Run.No != before.Run {
			return
		}
	}
	j.complain(checkLayer, u, "it was enrolled although it was in another experiment", before.sight(), r.sight())
}

func (j *Judge) draw(u *unit, r *row) {
	d := Draw{Run: fmt.Sprintf("%s, run %d", r.Experiment, r.Run), Unit: u.no, Family: u.family, Version: r.Version}
	for i, a := range r.edition.Treatments {
		d.Weights = append(d.Weights, a.Weight)
		if a.Key == r.Treatment {
			d.Treatment = i
		}
	}
	j.draws.Add(d)
}
