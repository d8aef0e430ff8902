package console_test

import (
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/html"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// newExperimentForm returns a valid form for a new experiment, with the fields in more added or replaced.
func newExperimentForm(more url.Values) url.Values {
	form := url.Values{
		"key": {"fresh"}, "unit_type": {"user"}, "slots": {"100"}, "control": {"0"}, "do": {"save"},
		"treatments[0].key": {"old"}, "treatments[0].weight": {"1"}, "treatments[0].values": {"button: blue"},
		"treatments[1].key": {"new"}, "treatments[1].weight": {"1"}, "treatments[1].values": {"button: green"},
		"metrics[0].key": {"buyers"}, "metrics[0].kind": {"conversion"}, "metrics[0].event": {"purchase"}, "metrics[0].role": {"goal"},
	}
	maps.Copy(form, more)
	return form
}

// Each validation error appears at its form field, with the API's message.
func TestCreate_problems(t *testing.T) {
	t.Parallel()
	api := newService(t)
	for name, tt := range map[string]struct {
		change url.Values
		field  string
		text   string
	}{
		"no name":                                  {url.Values{"key": {""}}, "name", "Enter a name, such as"},
		"a word as weight":                         {url.Values{"treatments[1].weight": {"many"}}, "treatments[1].weight", "Must be a whole number."},
		"a weight above the limit":                 {url.Values{"treatments[1].weight": {"9999999"}}, "treatments[1].weight", "Must be between 0 and 1000000."},
		"a duplicate treatment key":                {url.Values{"treatments[1].key": {"old"}}, "treatments[1].key", "Is used twice."},
		"no control":                               {url.Values{"control": {"7"}}, "treatments", "Exactly one treatment must be the control."},
		"an invalid parameter name":                {url.Values{"treatments[0].values": {"a b: 1"}}, "treatments[0].values", "The name"},
		"a repeated name in a property filter":     {url.Values{"metrics[0].where": {"country: DE\ncountry: AT"}}, "metrics[0].where", "The name country is listed twice"},
		"no window":                                {url.Values{"metrics[0].kind": {"retention"}}, "metrics[0].window.from_hours", "Is required"},
		"more traffic than the layer has free":     {url.Values{"layer": {"page"}}, "slots", "Only 50 % of this layer is free. Other experiments use the rest."},
		"no share":                                 {url.Values{"slots": {""}}, "slots", "Must be between 0.01 and 100."},
		"an ambiguous thousands separator":         {url.Values{"slots": {"1,000"}}, "slots", "1,000 is ambiguous: enter 1000 or 1."},
		"a rule that the API rejects":              {url.Values{"eligible": {`beta "<script>"`}}, "eligible", "Line 1, column 6: unexpected &#34;&lt;script&gt;&#34;"},
		"a control character in the owner":         {url.Values{"owner": {"a\x00b"}}, "owner", "Must be one line"},
		"a long tag":                               {url.Values{"tags": {"a, " + strings.Repeat("x", 41)}}, "tags", "Must"},
		"a ramp step above the traffic share":      {url.Values{"ramp[0].at": {"2026-05-04T08:00"}, "ramp[0].slots": {"100.5"}}, "ramp[0].slots", "Must be between 0.01 and 100, the experiment&#39;s traffic share"},
		"a ramp step without a time":               {url.Values{"ramp[0].at": {""}, "ramp[0].slots": {"5"}}, "ramp[0].at", "Is required."},
		"its own prerequisite":                     {url.Values{"requires[0].experiment": {"fresh"}}, "requires[0].experiment", "An experiment cannot be its own prerequisite."},
		"one level":                                {url.Values{"factors[0].name": {"n"}, "factors[0].levels": {"1"}}, "factors[0].levels", "Must have at least 2 levels."},
		"treatments that do not match the factors": {url.Values{"factors[0].name": {"button"}, "factors[0].levels": {"1\n2"}}, "factors", "Each treatment must be one combination"},
		"a key that is taken":                      {url.Values{"key": {""}, "name": {"Button"}}, "key", "An experiment with the key button already exists"},
		"no Latin letter":                          {url.Values{"key": {""}, "name": {"按钮"}}, "key", "No key can be derived"},
		"NaN as the traffic share":                 {url.Values{"slots": {"NaN"}}, "slots", "Enter a number, such as 5 or 4.5."},
		"an unknown field":                         {url.Values{"more": {"\r\nbucketing:\r\n  method: unleash\r\n  sead: x"}}, "more", "Line 4: sead"},
		"an invalid value in the YAML":             {url.Values{"more": {"aa: false\nmax_units: -1"}}, "more", "Line 2: max_units: must not be below 0."},
		"YAML that makes a form field invalid":     {url.Values{"more": {"aa: true"}}, "treatments[1].values", "Must be the same"},
		"malformed YAML":                           {url.Values{"more": {"aa: false\n\tmax_units: 1"}}, "more", "Line 2: the line is indented with a tab"},
		"YAML that the API rejects":                {url.Values{"more": {"aa: false\neligible: a b"}}, "more", "Line 2: eligible:"},
		"an invalid form field with valid YAML":    {url.Values{"more": {"aa: false"}, "treatments[1].weight": {"9999999"}}, "treatments[1].weight", "Must be between"},
		"an invalid start time":                    {url.Values{"start": {"tomorrow"}}, "start", "Must be a date and time"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBrowser(t, api)
			b.get("/console/new-experiment")
			w := b.submitForm("/console/new-experiment", newExperimentForm(tt.change))
			body := strings.ReplaceAll(w.Body.String(), "\u00a0", " ")
			if w.Code != http.StatusUnprocessableEntity {
				t.Fatalf("status %d: %s", w.Code, body)
			}
			_, after, found := strings.Cut(body, `id="`+tt.field+`-problem">`)
			if !found || !strings.HasPrefix(after, tt.text) {
				t.Errorf("no %q at %s in:\n%s", tt.text, tt.field, body)
			}
			if found := inline.FindString(body); found != "" {
				t.Errorf("the page must not contain %q", found)
			}
		})
	}
}

func TestCreate(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	b.get("/console/new-experiment")
	w := b.submitForm("/console/new-experiment", newExperimentForm(url.Values{"do": {"preview"}}))
	checkPageShows(t, w.Body.String(), "After the start, 100 % of all users are enrolled. Of these, 50 % get old, 50 % get new.")
	w = b.submitForm("/console/new-experiment", newExperimentForm(url.Values{
		"do": {"preview"}, "eligible": {"age > 7"}, "requires[0].experiment": {"button"}, "ramp[0].at": {"2026-05-04T08:00"}, "ramp[0].slots": {"1"},
	}))
	checkPageShows(t, w.Body.String(), "1 % of all users who match the targeting rule and are in button are enrolled.", "The ramp starts on 4 May 2026, 08:00 at 1 %.")
	w = b.submitForm("/console/new-experiment", newExperimentForm(nil))
	if to := w.Header().Get("Location"); to != "/console/experiments/fresh?done=created" {
		t.Errorf("redirected to %q: %s", to, w.Body)
	}
	want := []string{"POST /v1/experiments"}
	if diff := cmp.Diff(want, api.listStoredChanges()); diff != "" {
		t.Errorf("API requests (-want +got):\n%s", diff)
	}
	for button, want := range map[string]string{
		"add-treatment": "treatments[2].key", "add-metric": "metrics[1].key", "drop-metric 0": "treatments[1].key",
		"add-factor": "factors[0].levels", "add-requirement": "requires[0].treatments", "add-step": "ramp[0].slots",
	} {
		if w := b.submitForm("/console/new-experiment", newExperimentForm(url.Values{"do": {button}})); !strings.Contains(w.Body.String(), `id="`+want+`"`) {
			t.Errorf("%s: no %s", button, want)
		}
	}
}

// The user can override the API's refusal of a change that biases the results.
func TestChange_bias(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	const path = "/console/experiments/button/edit"
	form := readFormValues(t, b.get(path).Body.String())
	maps.Copy(form, url.Values{"do": {"save"}, "eligible": {"age > 7"}, "reason": {"more"}})
	w := b.submitForm(path, form)
	checkPageShows(t, w.Body.String(), "Save and accept bias", "Save and start new run", "7 units are enrolled")
	form.Set("do", "insist")
	if w := b.submitForm(path, form); w.Code != http.StatusSeeOther {
		t.Errorf("%d: %s", w.Code, w.Body)
	}
	want := []string{"PUT /v1/experiments/button?accept_bias=1&reason=more"}
	if diff := cmp.Diff(want, api.listStoredChanges()); diff != "" {
		t.Errorf("API requests (-want +got):\n%s", diff)
	}
}

func TestChange_namesTheSignificanceLevelInPercent(t *testing.T) {
	t.Parallel()
	const path = "/console/experiments/button/edit"
	b := newBrowser(t, newService(t))
	checkShows(t, b.resubmitForm(path, b.get(path), url.Values{"significance_level": {"10"}}), "Is 5 % and cannot be changed")
}

// Submitting the edit form unchanged preserves every field of the definition.
func TestChange_nothing(t *testing.T) {
	t.Parallel()
	whole, same := reflect.ValueOf(fullDefinition("whole")), reflect.ValueOf(fullDefinition("same"))
	for i := range whole.NumField() {
		name := whole.Type().Field(i).Name
		if isStored := name != "LayerUnitType" && name != "LayerDomain"; isStored && whole.Field(i).IsZero() && same.Field(i).IsZero() {
			t.Errorf("fullDefinition does not set %s", name)
		}
	}
	api := newService(t)
	b := newBrowser(t, api)
	for _, key := range []string{"whole", "same"} {
		_, err := api.store.CreateLayer(t.Context(), experiment.Layer{Key: key, UnitType: "user"})
		testkit.NoError(t, err)
		api.startExperiment(t, fullDefinition(key))
		was, err := api.store.Experiment(t.Context(), key)
		testkit.NoError(t, err)
		path := "/console/experiments/" + key + "/edit"
		w := b.resubmitForm(path, b.resubmitForm(path, b.get(path), press("preview")), press("save"))
		if w.Code != http.StatusSeeOther {
			t.Fatalf("%s, %d: %s", key, w.Code, w.Body)
		}
		is, err := api.store.Experiment(t.Context(), key)
		testkit.NoError(t, err)
		if diff := cmp.Diff(was.Definition, is.Definition, cmp.Comparer(experiment.Value.Equal)); diff != "" {
			t.Errorf("%s, %d: the form changes (-was +is):\n%s", key, w.Code, diff)
		}
	}
}

// readFormValues returns the values that a browser would submit for the form on a page, without the buttons.
func readFormValues(t *testing.T, page string) url.Values {
	t.Helper()
	doc, err := html.Parse(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	form := url.Values{}
	for n := range doc.Descendants() {
		has := map[string]string{}
		for _, a := range n.Attr {
			has[a.Key] = a.Val
		}
		_, checked := has["checked"]
		_, selected := has["selected"]
		switch {
		case n.Data == "input" && (checked || has["type"] != "checkbox" && has["type"] != "radio"):
			form.Set(has["name"], has["value"])
		case n.Data == "textarea":
			form.Set(has["name"], strings.TrimPrefix(extractText(n), "\n"))
		case n.Data == "option" && selected:
			for _, a := range n.Parent.Attr {
				if a.Key == "name" {
					form.Set(a.Val, has["value"])
				}
			}
		}
	}
	return form
}

func extractText(n *html.Node) string {
	var b strings.Builder
	for d := range n.Descendants() {
		if d.Type == html.TextNode {
			b.WriteString(d.Data)
		}
	}
	return b.String()
}

// The second of two concurrent editors sees a preview against the current version, and can still save.
func TestChange_concurrentEdit(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	const path = "/console/experiments/button/edit"
	form := readFormValues(t, b.get(path).Body.String())
	_, err := api.store.MoveExperiment(t.Context(), "button", experiment.StatePaused, 0)
	testkit.NoError(t, err)
	maps.Copy(form, url.Values{"do": {"save"}, "slots": {"60"}, "accept_bias": {"on"}})
	w := b.submitForm(path, form)
	checkPageShows(t, w.Body.String(), "Another user has changed the experiment in the meantime.", "<h2>Preview</h2>", `name="version" value="3"`)
	if got := api.listStoredChanges(); len(got) > 0 {
		t.Errorf("the API received the changes %v, want none", got)
	}
	checkSaved(t, b.resubmitForm(path, w, press("save")))
}
