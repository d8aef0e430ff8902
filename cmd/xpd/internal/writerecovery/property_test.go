package writerecovery_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/testkit"
)

var seeds = flag.Int("seeds", 3, "the number of random histories")

// userLog is what one history has acknowledged about a user. The model reads only these logs, and never the database.
type userLog struct {
	treatment  string
	isUnknown  bool // The treatment comes from a version that only this history has.
	isExposed  bool
	isErased   bool
	eventTypes map[int]string // by the number of the event; "sql" stands for an event of xpd.track
}

func (l userLog) clone() userLog {
	events := map[int]string{}
	maps.Copy(events, l.eventTypes)
	l.eventTypes = events
	return l
}

func eventID(id string, no int) experiment.EventID {
	return experiment.EventID(uuid.NewMD5(uuid.Nil, fmt.Append(nil, id, " ", no)))
}

// act does one random thing with a user, and logs the acknowledged result.
func (s site) act(random *rand.Rand, id string, l *userLog, isRevised bool) {
	ctx, no := s.t.Context(), random.IntN(3)
	e := experiment.Event{ID: eventID(id, no), Unit: user(id), Type: "view", OccurredAt: time.Now()}
	switch action := random.IntN(20); {
	case l.isErased:
	case action < 6:
		if treatment := s.assign(id); l.treatment == "" {
			l.treatment, l.isUnknown = treatment, isRevised
		}
	case action < 11 && l.treatment != "":
		testkit.Must(s.Expose(ctx, user(id), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(s.t)
		l.isExposed = true
	case action < 16 && l.eventTypes[no] == "":
		if no == 2 {
			e.Type, ctx = "sql", lostwrites.WithSQLOrigin(ctx)
		}
		testkit.Must(s.Record(ctx, []experiment.Event{e}))(s.t)
		l.eventTypes[no] = e.Type
	case action < 19 && l.eventTypes[no] == "view":
		testkit.NoError(s.t, s.VoidEvent(ctx, e.ID))
		l.eventTypes[no] = "(view)"
	case action == 19:
		testkit.Must(s.ForgetUnit(ctx, user(id)))(s.t)
		l.isErased = true
	}
}

// live runs a random history. If weight is not 0, the weights change at a random point.
func (s site) live(random *rand.Rand, logs []userLog, steps, weight int) []userLog {
	next := make([]userLog, len(logs))
	for i, l := range logs {
		next[i] = l.clone()
	}
	revision := random.IntN(steps)
	for step := range steps {
		if step == revision && weight != 0 {
			testkit.Must(s.ReviseExperiment(s.t.Context(), splitButton(weight), 0))(s.t)
		}
		i := random.IntN(len(next))
		s.act(random, strconv.Itoa(i), &next[i], weight != 0 && step >= revision)
	}
	return next
}

// mergeLogs is the model. It returns the user's expected state after the recovery, and whether the user conflicts.
func mergeLogs(lost, current userLog) (want userLog, isConflicting bool) {
	want = current.clone()
	for no, eventType := range lost.eventTypes {
		if eventType == "(view)" && want.eventTypes[no] != "" { // Voiding needs no personal data.
			want.eventTypes[no] = eventType
		}
	}
	if lost.isErased || current.isErased {
		return want, false
	}
	for no, eventType := range lost.eventTypes {
		if want.eventTypes[no] == "" && eventType != "sql" {
			want.eventTypes[no] = eventType
		}
	}
	if lost.treatment == "" || lost.isUnknown {
		return want, lost.isUnknown
	}
	if want.treatment != "" && want.treatment != lost.treatment {
		return want, true
	}
	want.treatment, want.isExposed = lost.treatment, want.isExposed || lost.isExposed
	return want, false
}

const describeUserSQL = `
SELECT concat_ws(' ', t.key, EXISTS (SELECT FROM exposure WHERE unit_key = a.unit_key)::text,
	EXISTS (SELECT FROM assignment_conflict WHERE unit_key = a.unit_key)::text, a.attributes ->> 'country')
FROM unit u JOIN assignment a ON a.unit_key = u.key JOIN treatment t ON t.no = a.treatment WHERE u.id = $1`

// Two histories diverge at random, and the recovery crashes at random. The result must be the union that the model describes.
func TestRecovery_matchesModel(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			random, shared := rand.New(rand.NewPCG(uint64(seed), 95)), startExperiment(t)
			logs := shared.live(random, make([]userLog, 50), 100, 0)
			lost, current, h := shared.fork()
			lostLogs := lost.live(random, logs, 300, seed%2*3)
			currentLogs := current.live(random, logs, 150, 50)
			if seed%3 == 1 { // The lost rows then belong to an earlier run, and have an attribute that the experiment no longer keeps.
				next := splitButton(50)
				next.KeepAttributes = nil
				testkit.Must(current.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0))(t)
				testkit.Must(current.ReviseExperiment(t.Context(), next, 0))(t)
				testkit.Must(current.StepExperiment(t.Context(), "button", experiment.Step{To: experiment.StateRunning, NewRun: true}, 0))(t)
			}
			if seed%3 == 2 { // The snapshot precedes the fork, so all shared rows are saved too.
				h.FirstLost = 3
			}
			current.recoverFrom(lost.save(h), random)
			current.expectMerged(lostLogs, currentLogs)
			h.ID = "n2-1-0_1" // A standby of the lost site has the same rows.
			current.recoverFrom(lost.save(h), random)
			current.expectMerged(lostLogs, currentLogs)
		})
	}
}

func (s site) expectMerged(lostLogs, currentLogs []userLog) {
	s.t.Helper()
	assignments, events := 0, 0
	for i := range lostLogs {
		id, wantUser := strconv.Itoa(i), ""
		want, isConflicting := mergeLogs(lostLogs[i], currentLogs[i])
		if want.treatment != "" {
			assignments, wantUser = assignments+1, fmt.Sprintf("%s %t %t DE", want.treatment, want.isExposed, isConflicting)
		}
		if want.isErased {
			wantUser = ""
			if got := s.query(`SELECT id FROM unit WHERE id = $1 UNION ALL SELECT data::text FROM lost_write WHERE data #>> '{unit,id}' = $1 LIMIT 1`, id); got != "" {
				s.t.Errorf("the erased user %s is stored as %s", id, got)
			}
		}
		if got := s.query(describeUserSQL, id); got != wantUser {
			s.t.Errorf("user %s is %q, want %q; lost %+v, current %+v", id, got, wantUser, lostLogs[i], currentLogs[i])
		}
		events += len(want.eventTypes)
		for no := range 3 {
			if got := s.query(`SELECT type FROM event WHERE id = $1`, [16]byte(eventID(id, no))); got != want.eventTypes[no] {
				s.t.Errorf("event %d of user %s has the type %q, want %q; lost %+v, current %+v", no, id, got, want.eventTypes[no], lostLogs[i], currentLogs[i])
			}
		}
	}
	if got, want := s.query(`SELECT concat_ws(' ', (SELECT count(*) FROM assignment), (SELECT count(*) FROM event))`), fmt.Sprint(assignments, events); got != want {
		s.t.Errorf("the numbers of assignments and events are %s, want %s", got, want)
	}
}
