package modelcheck

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

var (
	seedCount  = flag.Uint64("seeds", defaultSeeds, "the number of seeds")
	firstSeed  = flag.Uint64("first", 0, "the first seed")
	oneSeed    = flag.Int64("seed", -1, "replay only this seed")
	onePath    = flag.String("path", "", "deliver the stories through this path only")
	usesDuckDB = flag.Bool("duckdb", true, "also compare the reports of the report engine")
	findsSeed  = flag.Bool("narrow", true, "after a failure, play fewer and fewer seeds to find one that fails")
)

const (
	defaultSeeds   = 60
	seedsPerBatch  = 500
	maxGroups      = 31      // An experiment has at most 32 treatments.
	spareTreatment = "spare" // for the users who see two treatments

	maxListedFigures = 12
)

// isThorough reports whether the flags ask for more than the default run, which omits some combinations of metrics and reports to save time.
func isThorough() bool { return *seedCount > defaultSeeds || *oneSeed >= 0 }

// group is some seeds on one path. Each group is a treatment, so that one report has the results of all paths.
type group struct {
	treatment string
	senders   []*sender
}

// assignedStory is a story with the keys of its treatments.
type assignedStory struct {
	shopmodel.Story

	qualify func(id string) string
}

// TestReports_matchModel delivers random stories through every path, and compares the reports of both engines with the model. A
// batch of seeds shares one server and one experiment.
func TestReports_matchModel(t *testing.T) {
	t.Parallel()
	first, end, reports := *firstSeed, *firstSeed+*seedCount, checks
	if *oneSeed >= 0 {
		first, end, reports = uint64(*oneSeed), uint64(*oneSeed)+1, withHistories(checks)
	}
	chosen := slices.DeleteFunc(slices.Clone(paths), func(p path) bool { return *onePath != "" && p.name != *onePath })
	if len(chosen) == 0 {
		t.Fatalf("there is no path %q", *onePath)
	}
	size := uint64(seedsPerBatch * len(paths) / len(chosen)) // A report on few stories takes nearly as long as a report on many.
	for ; first < end; first += size {
		from, to := first, min(first+size, end)
		t.Run(fmt.Sprintf("seeds %d to %d", from, to-1), func(t *testing.T) {
			t.Parallel()
			var groups []group
			for _, p := range chosen {
				var senders []*sender
				for seed := from; seed < to; seed++ {
					senders = append(senders, newSender(p, seed))
				}
				groups = append(groups, split(senders, max(1, len(paths)/len(chosen)))...)
			}
			found := startFixture(t, chooseEngines(from)...).play(groups, reports)
			if len(found) > 0 {
				t.Errorf("%d figures differ from the model:\n%s", len(found), summarize(found))
			}
			if len(found) > 0 && *findsSeed {
				narrow(t, groups, found)
			}
		})
	}
}

// TestReports_matchModelForRareStories replays stories that the default seeds do not resemble. On the path trigger, an application
// cancels a moved order for its earlier buyer. On the path overlap, two events are in one second.
func TestReports_matchModelForRareStories(t *testing.T) {
	t.Parallel()
	seeds := map[string][]uint64{"trigger": {492, 1073, 2069, 2884, 4030, 4957, 5263, 5527, 5914, 9964}, overlapPath: {7781}}
	var senders []*sender
	for _, p := range paths {
		for _, seed := range seeds[p.name] {
			senders = append(senders, newSender(p, seed))
		}
	}
	for _, m := range startFixture(t, postgreSQL).play(split(senders, maxGroups), checks) {
		t.Errorf("%s: %v", m.group.treatment, m)
	}
}

// chooseEngines returns the engines for the batch that begins with a seed. PostgreSQL needs much longer than DuckDB for the same SQL, so
// PostgreSQL computes only every fifth batch.
func chooseEngines(seed uint64) []string {
	switch {
	case !*usesDuckDB:
		return []string{postgreSQL}
	case seed/seedsPerBatch%5 == 0 || *oneSeed >= 0:
		return []string{postgreSQL, duckDB}
	}
	return []string{duckDB}
}

// split divides the senders of one path into at most n groups.
func split(senders []*sender, n int) (groups []group) {
	for chunk := range slices.Chunk(senders, (len(senders)+n-1)/n) {
		groups = append(groups, group{fmt.Sprint(chunk[0].path.name, "-", chunk[0].seed), chunk})
	}
	return groups
}

func assignStories(groups []group) (stories []assignedStory) {
	for _, g := range groups {
		for _, s := range g.senders {
			story := assignedStory{s.story, s.qualify}
			story.Exposures = slices.Clone(story.Exposures)
			for i, e := range story.Exposures {
				story.Exposures[i].Treatment = map[string]string{ownTreatment: g.treatment, otherTreatment: spareTreatment}[e.Treatment]
			}
			stories = append(stories, story)
		}
	}
	return stories
}

// summarize lists the metrics that differ, for each path, and the first figures.
func summarize(found []mismatch) string {
	var text strings.Builder
	for _, p := range paths {
		var keys []string
		for _, m := range found {
			if m.group.senders[0].path.name == p.name && !slices.Contains(keys, m.metric.Key) {
				keys = append(keys, m.metric.Key)
			}
		}
		if len(keys) > 0 {
			fmt.Fprintf(&text, "path %s: %s\n", p.name, strings.Join(keys, ", "))
		}
	}
	for _, m := range found[:min(len(found), maxListedFigures)] {
		fmt.Fprintf(&text, "%s: %v\n", m.group.treatment, m)
	}
	return text.String()
}

// narrow plays a failing group again in smaller groups, until it can describe a single story.
func narrow(t *testing.T, groups []group, found []mismatch) {
	t.Helper()
	engines := chooseEngines(groups[0].senders[0].seed)
	culprit := found[max(0, slices.IndexFunc(found, mismatch.isLocal))]
	senders := culprit.group.senders
	if len(senders) > 1 && culprit.isLocal() {
		groups = split(senders, maxGroups)
		if again := startFixture(t, engines...).play(groups, withHistories(checks)); len(again) > 0 {
			narrow(t, groups, again)
			return
		}
	}
	var figures []string
	for _, m := range found {
		if m.group.treatment == culprit.group.treatment && m.isLocal() == culprit.isLocal() && len(figures) < maxListedFigures {
			figures = append(figures, m.String())
		}
	}
	s, list := senders[0], strings.Join(figures, "\n")
	if len(senders) > 1 {
		t.Errorf("seeds %d to %d on the path %s differ together, but no single seed does:\n%s", s.seed, senders[len(senders)-1].seed, s.path.name, list)
		return
	}
	t.Errorf("seed %d on the path %s:\n%s\n\nThe story, as the path expresses it:\n%v\nThe messages about orders:\n%s\n"+
		"Replay: go test ./cmd/xpd/internal/modelcheck -seed=%[1]d -path=%[2]s", s.seed, s.path.name, list, s.story, s.describeOrderMessages())
}

func (s *sender) describeOrderMessages() string {
	const layout = "Jan 02 15:04:05.000"
	var text strings.Builder
	for _, m := range s.messages {
		if m.orderID != "" {
			fmt.Fprintf(&text, "%s  order %s of %s: %s %v dated %s, via %s, arrives %s\n",
				m.sentAt.Format(layout), m.orderID, m.User, m.status, m.Amounts, m.At.Format(layout), m.via, endOfRound(m.round).Format("Jan 02"))
		}
	}
	return text.String()
}
