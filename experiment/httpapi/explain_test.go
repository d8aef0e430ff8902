package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestExplain(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	before := a.dumpState(t)
	for i := range 20 {
		u := client.Unit{Type: "user", ID: fmt.Sprintf("x%d", i)}
		q := client.Question{Unit: client.Unit{Type: "device", ID: "d1"}, Units: []client.Unit{u}}
		why, err := a.client.Explain(t.Context(), "button", q)
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 && a.dumpState(t) != before {
			t.Error("Explain() stored the decision")
		}
		got, err := a.client.Treatment(t.Context(), u, "button")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(got, why.Decision, cmp.Comparer(experiment.Value.Equal)); diff != "" || why.Unit != u || len(why.Steps) < 5 {
			t.Errorf("%s is explained by %+v (-treatments +explained):\n%s", u.ID, why, diff)
		}
	}
	a.mustSend(t, 404, "POST", "/v1/experiments/nope/explain", `{"unit":{"type":"user","id":"u1"}}`)
	a.mustSend(t, 422, "POST", "/v1/experiments/button/explain", `{"unit":{"type":"user","id":"u1"},"experiments":["cart"]}`)
	a.mustSend(t, 422, "POST", "/v1/experiments/button/explain", `{"unit":{"type":"user","id":""}}`)

	const question = `{"unit":{"type":"user","id":"x1"},"attributes":{"country":"DE"}}`
	asked := a.mustSend(t, 200, "POST", "/v1/experiments/button/explain", question)
	if linked := a.mustSend(t, 200, "GET", `/v1/experiments/button/explain?type=user&id=x1&attributes=%7B%22country%22%3A%22DE%22%7D`, ""); linked.body != asked.body {
		t.Errorf("GET returns %s, but POST returns %s", linked.body, asked.body)
	}
	a.mustSend(t, 422, "GET", "/v1/experiments/button/explain?type=user&id=x1&attributes=DE", "")
	a.mustSend(t, 422, "GET", "/v1/experiments/button/explain", "")
}

func TestTreatmentsBatch(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	var questions []client.Question
	for i := range 1000 {
		questions = append(questions, client.Question{Unit: client.Unit{Type: "user", ID: fmt.Sprintf("m%d", i)}, Experiments: []string{"button"}})
	}
	questions[7].Unit.ID = ""
	answers, err := a.client.TreatmentsOfMany(t.Context(), questions)
	if err != nil || len(answers) != 1000 {
		t.Fatalf("%d answers, %v", len(answers), err)
	}
	for i, got := range answers {
		if i == 7 {
			if got.Problem == nil || got.Problem.Field != "requests[7].unit.id" || got.Problem.Status != 422 || got.Treatments != nil {
				t.Errorf("a request without an id returns %+v", got)
			}
			continue
		}
		if i%50 != 0 {
			continue
		}
		want, err := a.client.Treatments(t.Context(), questions[i].Unit, "button")
		if diff := cmp.Diff(want, got.Treatments, cmp.Comparer(experiment.Value.Equal)); err != nil || diff != "" || got.Problem != nil {
			t.Errorf("request %d, %v (-alone +among others):\n%s", i, err, diff)
		}
	}
	mixed := a.mustSend(t, 200, "POST", "/v1/treatments/batch", `{"requests":[{"unit":{"type":"user","id":"u1"}},{"unti":1},7]}`)
	if strings.Count(mixed.body, `"problem"`) != 2 || !strings.Contains(mixed.body, "/problems/unknown-field") {
		t.Errorf("a batch with invalid requests: %s", mixed.body)
	}
	a.mustSend(t, 422, "POST", "/v1/treatments/batch", `{"requests":[]}`)
	a.mustSend(t, 422, "POST", "/v1/treatments/batch", `{"requests":[`+strings.Repeat("0,", 1000)+`0]}`)
}
