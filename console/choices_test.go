package console_test

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// postJSON sends a request to the API, as an application does.
func (f *service) postJSON(t *testing.T, path, body string) {
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if f.ServeHTTP(w, r); w.Code != http.StatusOK {
		t.Fatalf("POST %s: %d %s", path, w.Code, w.Body)
	}
}

// awaitNames waits until all names are listed as event types or as attributes.
func (f *service) awaitNames(t *testing.T, names ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		received, err := f.store.ReceivedNames(ctx)
		for _, n := range slices.Concat(received.Events, received.Attributes) {
			names = slices.DeleteFunc(names, func(name string) bool { return name == n.Name })
		}
		return len(names) == 0, err
	})
	if err != nil {
		t.Fatalf("%q have not arrived: %v", names, err)
	}
}

func TestReceivedNames_fromAllSources(t *testing.T) {
	t.Parallel()
	api, ctx := newService(t), t.Context()
	api.postJSON(t, "/v1/experiments/button/explain", `{"unit": {"type": "user", "id": "u1"}, "attributes": {"only_explained": 1}}`)
	api.postJSON(t, "/v1/treatments", `{"unit": {"type": "user", "id": "u1"}, "attributes": {"email": "ann@shop.example", "<script>": 1}}`)
	api.postJSON(t, "/v1/treatments/batch", `{"requests": [{"unit": {"type": "user", "id": "u1"}, "attributes": {"in_batch": true}}]}`)
	api.postJSON(t, "/ofrep/v1/evaluate/flags/button", `{"context": {"targetingKey": "u2", "from_ofrep": ["a"]}}`)
	api.postJSON(t, "/v1/events", `{"events": [{"id": "`+uuid.NewString()+`", "unit": {"type": "user", "id": "u1"}, "type": "signup"}, {"type": "rejected"}]}`)
	unit := experiment.Unit{Type: "user", ID: "u3"}
	events := func(eventType string) []experiment.Event {
		return []experiment.Event{{ID: experiment.EventID(uuid.New()), Unit: unit, Type: eventType, OccurredAt: began}}
	}
	_, err := api.store.ImportEvents(ctx, events("imported"))
	testkit.NoError(t, err)
	_, err = api.store.LoadEvents(ctx, experiment.ImportPart{Import: uuid.New(), No: 1, Last: true}, events("loaded"))
	testkit.NoError(t, err)
	store := func(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
		_, err := store()
		return err
	}
	testkit.NoError(t, api.store.Feeding().Events(ctx, events("fed"), store))
	testkit.NoError(t, api.store.Feeding().Attributes(ctx, []experiment.UnitAttributes{{Unit: unit, Values: map[string]experiment.Value{"tier": experiment.IntValue(2)}}}, store))
	api.awaitNames(t, "email", "<script>", "in_batch", "from_ofrep", "tier", "signup", "imported", "loaded", "fed")

	b := newBrowser(t, api)
	for path, want := range map[string][]string{
		"/console/setup/received": {"<code>signup</code>", "<code>email</code>", "boolean", "4 May 2026, 08:00"},
		"/console/new-experiment": {`list="event-types"`, `<option value="signup">`, `list="attribute-names"`, `<option value="email">`},
		"/console/new-metric":     {`list="event-types"`, `<option value="signup">`},
		"/console/new-segment":    {`list="attribute-names"`, `<option value="email">`},
	} {
		body := b.get(path).Body.String()
		checkPageShows(t, body, want...)
		for _, unwanted := range []string{"<script>", "ann@shop", "only_explained", "targetingKey", `"rejected"`, ">rejected<"} {
			if strings.Contains(body, unwanted) {
				t.Errorf("%s shows %s", path, unwanted)
			}
		}
	}
}

// The rule builder of each form quotes a value according to the attribute's received type, preserves invalid input, and works without JavaScript.
func TestRuleBuilder(t *testing.T) {
	t.Parallel()
	api := newService(t)
	api.postJSON(t, "/v1/treatments", `{"unit": {"type": "user", "id": "u1"}, "attributes": {"zip": "10115", "age": 34}}`)
	api.awaitNames(t, "zip", "age")
	for _, tt := range []struct {
		path, rule, builder, stored string
		form                        url.Values
	}{
		{"/console/new-experiment", "eligible", "condition.", "/console/experiments/fresh/edit", newExperimentForm(nil)},
		{"/console/new-segment", "rule", "condition.", "/console/segments/berlin", url.Values{"key": {"berlin"}}},
		{"/console/new-flag", "rules[0].when", "rules[0].condition.", "/console/flags/beta", url.Values{
			"key": {"beta"}, "type": {"boolean"}, "default": {"false"}, "rules[0].value": {"true"}, "rules[0].percent": {"100"},
		}},
	} {
		t.Run(tt.path, func(t *testing.T) {
			t.Parallel()
			b := newBrowser(t, api)
			b.get(tt.path)
			submit := func(button, rule, attribute, operator, value string, status int) string {
				t.Helper()
				form := maps.Clone(tt.form)
				maps.Copy(form, url.Values{
					"do": {button}, tt.rule: {rule}, tt.builder + "attribute": {attribute}, tt.builder + "operator": {operator}, tt.builder + "value": {value},
				})
				w := b.submitForm(tt.path, form)
				if w.Code != status {
					t.Fatalf("%s: status %d, want %d: %s", button, w.Code, status, w.Body)
				}
				return w.Body.String()
			}
			page := submit("add-condition "+tt.rule, "a || b", "zip", "in", "10115, 10117", http.StatusOK)
			const first = `(a || b) && zip in ["10115", "10117"]`
			if got := readFormValues(t, page); got.Get(tt.rule) != first || got.Get(tt.builder+"attribute") != "" || strings.Count(page, " autofocus") != 1 {
				t.Errorf("after adding a condition, the form has %v", got)
			}

			page = submit("save", first, "age", "at-least", nasty, http.StatusUnprocessableEntity)
			checkPageShows(t, page, "ondition value: Enter a number")
			if got := readFormValues(t, page); got.Get(tt.rule) != first || got.Get(tt.builder+"operator") != "at-least" || got.Get(tt.builder+"value") != nasty || inline.MatchString(page) {
				t.Errorf("after invalid input, the form has %v", got)
			}

			submit("save", `zip == "1"`, "age", "at-least", "18", http.StatusSeeOther) // The user saves without pressing "Add condition".
			if got, want := readFormValues(t, b.get(tt.stored).Body.String()).Get(tt.rule), `zip == "1" && age >= 18`; got != want {
				t.Errorf("the stored rule is %s, want %s", got, want)
			}
		})
	}
}

// The default form can be saved as soon as it has a name.
func TestCreate_withDefaults(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	form := readFormValues(t, b.get("/console/new-experiment").Body.String())
	maps.Copy(form, url.Values{"name": {"My first test"}, "treatments[0].weight": {"3"}, "tags": {"Mobile app,, q3 , mobile APP"}, "do": {"preview"}})
	checkPageShows(t, b.submitForm("/console/new-experiment", form).Body.String(), "Save draft", `weight-hint">75 %`, `weight-hint">25 %`)
	maps.Copy(form, url.Values{"rate": {"4"}, "lift": {"10"}})
	checkPageShows(t, b.submitForm("/console/new-experiment", form).Body.String(), "No sample size is planned.")
	form.Set("do", "save")
	if w := b.submitForm("/console/new-experiment", form); w.Code != http.StatusSeeOther {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	if e, err := api.store.Experiment(t.Context(), "my_first_test"); err != nil || !slices.Equal(e.Tags, []string{"Mobile app", "q3"}) {
		t.Errorf("tags = %q, %v", e.Tags, err)
	}
}
