package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// newWonNode returns a node with the running experiment mine, in which 400 of 1,000 units buy in the treatment new, and 100 in the
// control. buy makes more units of a treatment buyers, at a time before any stop.
func newWonNode(t *testing.T) (o teamNode, buy func(treatment string, from, to int)) {
	t.Helper()
	o = newTeamNode(t)
	o.createDraft("olga", "mine", "Team A", "", "")
	o.want(200, "olga", "POST /v1/experiments/mine/start", "")
	at, lastID := time.Now().Add(-time.Hour).Format(time.RFC3339), 0
	buy = func(treatment string, from, to int) {
		var rows []string
		for i := from; i < to; i++ {
			lastID++
			rows = append(rows, fmt.Sprintf(`{"id":%q,"unit":"%s%d","type":"purchase","occurred_at":%q,"items_total":100,"currency":"EUR"}`, eventID(lastID), treatment, i, at))
		}
		o.want(200, "ingo", "POST /v1/import/events", `{"unit_type":"user","rows":[`+strings.Join(rows, ",")+`]}`, `"rejected":[]`)
	}
	var rows []string
	for i := range 2000 {
		rows = append(rows, fmt.Sprintf(`{"unit":"%s%d","treatment":%[1]q,"assigned_at":%[3]q}`, []string{"old", "new"}[i%2], i/2, at))
	}
	o.want(200, "ingo", "POST /v1/import/assignments", `{"experiment":"mine","unit_type":"user","exposed":true,"rows":[`+strings.Join(rows, ",")+`]}`, `"inserted":2000`)
	buy("old", 0, 100)
	buy("new", 0, 400)
	return o, buy
}

// No report is requested between a decision and the import that follows it.
func TestVerdict_isRecordedByEachDecision(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/mine"
	for name, c := range map[string]struct {
		requests [][2]string
		occasion content.Occasion
	}{
		"stop":       {[][2]string{{"POST" + e + "/stop", ""}}, content.OccasionStop},
		"new run":    {[][2]string{{"POST" + e + "/new-run 2", ""}}, content.OccasionStop},
		"ship":       {[][2]string{{"POST" + e + "/stop", `{"ship":"new"}`}}, content.OccasionShip},
		"conclusion": {[][2]string{{"POST" + e + "/stop", ""}, {"PUT" + e + "/conclusions/1", `{"text":"It won."}`}}, content.OccasionConclusion},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, buy := newWonNode(t)
			for _, request := range c.requests {
				o.want(200, "olga", request[0], request[1])
			}
			o.awaitVerdict(c.occasion)
			buy("old", 100, 390)
			r := decodeJSON[content.Report](t, o.want(200, "vic", "GET"+e+"/report?run=1", "", "The verdict has changed"))
			if got := r.VerdictChange; got.Occasion != c.occasion || got.Recorded.Winner != "new" || got.Current.Outcome != content.OutcomeEven {
				t.Errorf("the change is %+v, want a winner at the %s, and no difference now", got, c.occasion)
			}
			if name == "new run" {
				return
			}
			o.want(200, "vic", "GET"+e+"/report/gist", "", "verdict changed")
			o.want(200, "olga", "PUT"+e+"/conclusions/1", `{"text":"Late orders have removed the effect."}`)
			o.awaitVerdict(content.OccasionConclusion)
			if text := o.want(200, "vic", "GET"+e+"/report", ""); strings.Contains(text, "verdict_change") {
				t.Errorf("the report still has a change after a new conclusion: %s", text)
			}
		})
	}
}

// awaitVerdict waits for the record of a verdict, which on a busy host is written after the response.
func (o teamNode) awaitVerdict(occasion content.Occasion) {
	o.t.Helper()
	for range 600 {
		var isRecorded bool
		testkit.NoError(o.t, o.pool.QueryRow(o.t.Context(), `SELECT EXISTS (SELECT FROM run_verdict WHERE occasion = $1) FROM pg_sleep(0.05)`, occasion).Scan(&isRecorded))
		if isRecorded {
			return
		}
	}
	o.t.Fatalf("no verdict was recorded at the %s", occasion)
}

func TestVerdict_doesNotBlockTheDecision(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/mine"
	o, _ := newWonNode(t)
	blocker, err := o.pool.Begin(t.Context())
	testkit.NoError(t, err)
	defer func() { _ = blocker.Rollback(t.Context()) }()
	_, err = blocker.Exec(t.Context(), `LOCK TABLE event`)
	testkit.NoError(t, err)
	o.want(200, "olga", "POST"+e+"/stop", "")
	testkit.NoError(t, blocker.Rollback(t.Context()))
	o.awaitVerdict(content.OccasionStop)

	_, err = o.pool.Exec(t.Context(), `ALTER TABLE run_verdict RENAME TO missing`)
	testkit.NoError(t, err)
	o.want(200, "olga", "PUT"+e+"/conclusions/1", `{"text":"It won."}`)
}
