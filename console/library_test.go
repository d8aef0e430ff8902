package console_test

import (
	"bytes"
	"fmt"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// resubmitForm submits the form that a page shows, with the fields in more added or replaced.
func (b *browser) resubmitForm(path string, page *httptest.ResponseRecorder, more url.Values) *httptest.ResponseRecorder {
	b.t.Helper()
	form := readFormValues(b.t, page.Body.String())
	maps.Copy(form, more)
	return b.submitForm(path, form)
}

func (b *browser) sendFile(path, name, content string, form map[string]string) *httptest.ResponseRecorder {
	b.t.Helper()
	b.get("/console/upload")
	var body bytes.Buffer
	parts := multipart.NewWriter(&body)
	testkit.NoError(b.t, parts.WriteField("form", b.cookies["xpd_form"]))
	for field, value := range form {
		testkit.NoError(b.t, parts.WriteField(field, value))
	}
	file, err := parts.CreateFormFile("file", name)
	testkit.NoError(b.t, err)
	_, err = file.Write([]byte(content))
	testkit.NoError(b.t, err)
	testkit.NoError(b.t, parts.Close())
	r := httptest.NewRequestWithContext(b.t.Context(), http.MethodPost, path, &body)
	r.Header.Set("Content-Type", parts.FormDataContentType())
	return b.sendRequest(r)
}

func checkSaved(t *testing.T, w *httptest.ResponseRecorder) {
	t.Helper()
	if w.Code != http.StatusSeeOther {
		_, main, _ := strings.Cut(w.Body.String(), "<main")
		t.Fatalf("status %d: %s", w.Code, main)
	}
}

// The subtests share a database, because creating it takes longer than running them.
func TestLibrary(t *testing.T) { //nolint:tparallel // the subtests share a database
	t.Parallel()
	s := newShop(t)
	s.get("/console/new-experiment")
	for _, part := range []struct { //nolint:paralleltest // see above
		name string
		test func(*testing.T, shop)
	}{
		{"names", checkDisplayNames},
		{"form errors", checkFormErrors},
		{"a new run", editWithNewRun},
		{"dates", editDates},
		{"domains", editDomains},
		{"shared metrics", editSharedMetrics},
		{"segments", editSegments},
		{"excluded units", excludeUnits},
		{"assignments", uploadAssignments},
		{"events", uploadEvents},
		{"corrected orders", uploadCorrectedOrders},
		{"definitions", uploadDefinitionFiles},
	} {
		t.Run(part.name, func(t *testing.T) {
			s.t = t
			part.test(t, s)
		})
	}
}

func checkDisplayNames(t *testing.T, s shop) {
	t.Helper()
	checkSaved(t, s.submitForm("/console/new-experiment", newExperimentForm(url.Values{
		"key": {""}, "name": {"Größe: Café"}, "slots": {"12,5 %"}, "max_units": {"10 000"}, "more": {"bucketing: {method: unleash, seed: x}"},
		"treatments[0].key": {""}, "treatments[0].name": {"50 %"}, "treatments[1].key": {"50 €"},
		"treatments[2].key": {""}, "treatments[2].name": {"绿"}, "treatments[2].weight": {"50 %"}, "metrics[0].key": {"Orders"}, "metrics[0].event": {"Purchase"},
	})))
	e, err := s.api.Experiment(t.Context(), "groesse_cafe")
	testkit.NoError(t, err)
	got := fmt.Sprint(e.Name, e.Slots, e.MaxUnits, e.Metrics[0].Key, e.Metrics[0].Name, e.Metrics[0].Event, e.Bucketing.Seed)
	for _, arm := range e.Treatments {
		got += fmt.Sprintf("|%s=%s", arm.Key, arm.Name)
	}
	if want := "Größe: Café[{0 1250}] 10000ordersOrderspurchasex|50=50 %|50_2=50 €|treatment_3=绿"; got != want {
		t.Errorf("stored %s, want %s", got, want)
	}
}

func checkFormErrors(t *testing.T, s shop) {
	t.Helper()
	w := s.submitForm("/console/new-experiment", newExperimentForm(url.Values{
		"key": {""}, "treatments[0].weight": {"x"}, "treatments[1].weight": {"9999999"}, "metrics[0].kind": {"retention"}, "eligible": {`country = "DE"`},
	}))
	checkPageShows(t, w.Body.String(), "Name: Enter a name", "Treatment 1, weight: Must be a whole", "Treatment 2, weight: Must be between", "Metric 1, window from hours:", "Targeting rule: ")
}

// Changing the targeting of a running experiment together with starting a new run biases neither run.
func editWithNewRun(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "aimed")
	s.importExposures(t, "aimed", "new", daysAgo(1), "ann")
	const path = "/console/experiments/aimed/edit"
	checkSaved(t, s.resubmitForm(path, s.get(path), url.Values{"do": {"rerun"}, "eligible": {"age > 7"}}))
	e, err := s.api.Experiment(t.Context(), "aimed")
	testkit.NoError(t, err)
	if e.State != experiment.StateRunning || e.Run.No != 2 || e.Eligible != "age > 7" {
		t.Errorf("the experiment is %+v, want a running run 2 with the new rule", e)
	}
	for run, units := range map[int]int64{1: 1, 2: 0} {
		r, err := s.api.ReportWith(t.Context(), "aimed", content.Settings{Run: run})
		testkit.NoError(t, err)
		if len(r.Edits) > 0 || r.Treatments[1].Exposed != units {
			t.Errorf("run %d has %+v and the edits %+v", run, r.Treatments, r.Edits)
		}
	}
}

func editDates(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "dated")
	const path = "/console/experiments/dated/edit"
	w := s.resubmitForm(path, s.get(path), url.Values{"do": {"preview"}, "end": {"2026-05-05T09:30"}})
	checkPageShows(t, w.Body.String(), ">5 May 2026, 09:30</time></ins>")
	checkSaved(t, s.resubmitForm(path, w, url.Values{"do": {"save"}}))
	checkContains(t, s.readPageText("/console/experiments/dated"), "Enrollment ended on 5 May 2026, 09:30")
}

func editDomains(t *testing.T, s shop) {
	t.Helper()
	const everyone = "/console/domains/everyone"
	before := s.get(everyone)
	checkSaved(t, s.resubmitForm(everyone, before, url.Values{"do": {"save"}, "holdout": {"2.5"}, "second_person": {"on"}, "description": {nasty}}))
	checkPageShows(t, s.resubmitForm(everyone, before, url.Values{"do": {"save"}, "holdout": {"9"}}).Body.String(), "Another user has made a change in the meantime")
	checkContains(t, s.readPageText(everyone), "The holdout has 2.5 % of these users", "Starting an experiment requires approval.", "holdout : 0 % → 2.5 %")
	if found := inline.FindString(s.get(everyone).Body.String()); found != "" {
		t.Errorf("the page must not contain %q", found)
	}
	checkPageShows(t, s.resubmitForm(everyone, s.get(everyone), url.Values{"holdout": {"9"}}).Body.String(), "biases the results")
	form := readFormValues(t, s.get(everyone).Body.String())
	form.Del("second_person")
	form.Set("do", "save")
	checkSaved(t, s.submitForm(everyone, form))

	create := func(key, share string) *httptest.ResponseRecorder {
		return s.submitForm("/console/new-domain", url.Values{"do": {"save"}, "key": {key}, "parent": {"everyone"}, "slots": {share}})
	}
	checkSaved(t, create("Web shop", "70"))
	checkPageShows(t, create("web_shop", "1").Body.String(), "The key web_shop already exists")
	checkPageShows(t, create("app", "31").Body.String(), "Only 30 % of everyone is free")
	checkSaved(t, s.submitForm("/console/new-experiment", newExperimentForm(url.Values{"key": {"inside"}, "domain": {"web_shop"}})))
	checkContains(t, s.readPageText("/console/domains/web_shop"), "Experiments: inside")
	checkPageShows(t, s.get("/console/new-experiment?copy=inside").Body.String(), `value="web_shop" selected`, `value="Copy of inside"`)
}

func editSharedMetrics(t *testing.T, s shop) {
	t.Helper()
	const metric, edit = "/console/metrics/orders", "/console/experiments/sharing/edit"
	checkSaved(t, s.submitForm("/console/new-metric", url.Values{"do": {"save"}, "name": {"Orders"}, "kind": {"conversion"}, "event": {"purchase"}, "role": {"guardrail"}}))
	s.startInOwnLayer(t, "sharing")
	checkSaved(t, s.resubmitForm(edit, s.resubmitForm(edit, s.get(edit), url.Values{"do": {"add-shared"}, "shared": {"orders"}}), url.Values{"do": {"save"}, "slots": {"1"}}))
	checkSaved(t, s.resubmitForm(metric, s.get(metric), url.Values{"do": {"save"}, "kind": {"count"}}))
	checkSaved(t, s.resubmitForm(edit, s.get(edit), url.Values{"do": {"save"}, "owner": {"Checkout"}}))
	checkContains(t, s.readPageText("/console/experiments/sharing"), "has a newer definition", "Current: Share of users with a purchase Newer: Number of purchases per user")
	checkContains(t, s.readPageText(metric), "These experiments keep the older definition that their run started with: sharing")
	checkSaved(t, s.resubmitForm(edit, s.get(edit), url.Values{"do": {"save"}, "metrics[0].newest": {"2"}}))
	checkOmits(t, s.readPageText("/console/experiments/sharing"), "has a newer definition")

	checkSaved(t, s.resubmitForm(metric, s.get(metric), url.Values{"do": {"delete"}}))
	checkSaved(t, s.resubmitForm("/console/new-experiment", s.get("/console/new-experiment?copy=sharing"), url.Values{"do": {"save"}}))
	checkSaved(t, s.resubmitForm(edit, s.resubmitForm(edit, s.get(edit), url.Values{"do": {"own-metric 0"}}), url.Values{"do": {"save"}}))
	for _, key := range []string{"sharing", "copy_of_sharing"} {
		e, err := s.api.Experiment(t.Context(), key)
		testkit.NoError(t, err)
		if want := (experiment.Metric{Key: "orders", Name: "Orders", Kind: experiment.MetricCount, Event: "purchase"}); e.Metrics[0] != want {
			t.Errorf("%s has %+v, want %+v", key, e.Metrics[0], want)
		}
	}
}

func editSegments(t *testing.T, s shop) {
	t.Helper()
	create := func(rule string) *httptest.ResponseRecorder {
		return s.submitForm("/console/new-segment", url.Values{"do": {"save"}, "key": {"Staff"}, "rule": {rule}})
	}
	checkPageShows(t, create("a b").Body.String(), `id="rule-problem"`)
	checkSaved(t, create("age > 7"))
	const list = "/console/upload/segments/staff"
	form := map[string]string{"do": "list", "type": "user", "ids": "cleo"}
	checkPageShows(t, s.sendFile(list, "ids.csv", "anna;Bonn\r\nbob;Berlin\r\n", form).Body.String(), "Line 1 has several columns")
	preview := s.sendFile(list, "ids.csv", "\ufeffcity,user_id\r\nBonn,\"anna\"\r\nBerlin,bob\r\n", form)
	checkSaved(t, s.resubmitForm(list, preview, url.Values{"confirm": {"list"}}))
	checkContains(t, s.readPageText("/console/segments/staff"), "all users whose age is greater than 7 , and the users on its ID list (3)")
}

func excludeUnits(t *testing.T, s shop) {
	t.Helper()
	const path = "/console/excluded"
	checkPageShows(t, s.submitForm(path, url.Values{"id": {"bot/7"}}).Body.String(), "Enter a reason")
	checkSaved(t, s.submitForm(path, url.Values{"id": {" bot/7 "}, "reason": {"a crawler"}}))
	checkContains(t, s.readPageText(path), "bot/7 user a crawler")
	checkSaved(t, s.submitForm(path, url.Values{"id": {"bot/7"}, "do": {"include"}}))
	checkContains(t, s.readPageText(path), "No users are excluded.")
}

func uploadAssignments(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "moved")
	const path = "/console/upload"
	w := s.sendFile(path, "old.csv", "userid,variant\nu1,old\nu2,new\nu3,purple\n", map[string]string{"kind": "assignments"})
	w = s.resubmitForm(path, w, url.Values{"do": {"import"}, "experiment": {"moved"}}) // The user has not previewed this mapping, so the console shows a preview first.
	checkPageShows(t, w.Body.String(), "3 lines, of which 0 would be rejected", "Nothing has been stored yet")
	checkOmits(t, s.readPageText("/console/customers?id=u2"), "Exposed to “new”")
	rejects := path + "/rejects?upload=" + readFormValues(t, w.Body.String()).Get("upload")
	checkPageShows(t, s.resubmitForm(path, w, url.Values{"do": {"import"}}).Body.String(), "2 assignments stored", "Rejected: 1.")
	checkContains(t, s.readPageText("/console/customers?id=u2"), "Exposed to “new”")
	checkPageShows(t, s.get(rejects).Body.String(), "u3", "purple")
	if w := newBrowser(t, s.service).get(rejects); w.Code != http.StatusNotFound {
		t.Errorf("another browser gets status %d for the rejected rows, want 404", w.Code)
	}
}

func uploadCorrectedOrders(t *testing.T, s shop) {
	t.Helper()
	const path = "/console/upload"
	for _, tt := range []struct{ row, want string }{
		{"k1,100.00", "1 event stored"}, {"k1,60.00", "1 event stored"}, {"k1,100.00", "corrected the total of 1 order"}, {"k2,100.00", "corrected the buyer of 1 order"},
	} {
		w := s.sendFile(path, "orders.csv", "order,time,currency,user,total\nK1,2024-04-03T10:00:00Z,EUR,"+tt.row+"\n", nil)
		checkPageShows(t, s.resubmitForm(path, w, url.Values{"do": {"import"}}).Body.String(), tt.want)
	}
	checkContains(t, s.readPageText("/console/customers?id=k2"), "Ordered K1 for 100.00 EUR")
	checkOmits(t, s.readPageText("/console/customers?id=k1"), "Ordered K1")
}

func uploadEvents(t *testing.T, s shop) {
	t.Helper()
	const path = "/console/upload"
	w := s.sendFile(path, "log.csv", "Orders of spring\n\nuser,event,date,total,currency,device\ne1,purchase,03/04/2024,19.99,EUR,"+"<i>\n", nil)
	checkPageShows(t, w.Body.String(), "“Date order” dmy or mdy")
	checkOmits(t, w.Body.String(), "xpd-upload-", "--date")
	w = s.resubmitForm(path, w, url.Values{"date-order": {"dmy"}, "property": {"device"}})
	for _, want := range []string{"1 event stored", "1 already stored"} {
		checkPageShows(t, s.resubmitForm(path, w, url.Values{"do": {"import"}, "property": {"device"}}).Body.String(), want)
	}
	checkContains(t, s.readPageText("/console/customers?id=e1"), "3 Apr 2024", "Ordered for 19.99 EUR device: <i>")
	checkPageShows(t, s.resubmitForm(path, w, url.Values{"upload": {"gone"}}).Body.String(), "Select the file again")
	for _, file := range []string{
		"Customer ID;Total\nc1;19,99\n", "Orders, by day\nCustomer ID\tTotal\nc1\t19.99\n", "Customer ID,Total\nc1,\"19,99\"\n", `[{"Customer ID": "c1", "Total": 19.99}]`,
	} {
		w := s.resubmitForm(path, s.sendFile(path, "orders", file, nil), url.Values{"currency": {"eur"}})
		checkPageShows(t, w.Body.String(), "1 line, of which 0 would be rejected", "19.99")
	}
	checkPageShows(t, s.sendFile(path, "empty.csv", "", nil).Body.String(), `id="file-problem"`)
}

func uploadDefinitionFiles(t *testing.T, s shop) {
	t.Helper()
	const path = "/console/upload/definitions"
	w := s.sendFile(path, "a.yaml", "segments:\r\n  - key: filed\r\n", nil)
	checkPageShows(t, w.Body.String(), "create segment filed")
	_, err := s.api.Targets().PutSegment(t.Context(), experiment.Segment{Key: "filed", Rule: "age > 7"}, 0)
	testkit.NoError(t, err)
	w = s.resubmitForm(path, w, url.Values{"do": {"apply"}})
	checkPageShows(t, w.Body.String(), "have changed since the preview", "change segment filed")
	checkContains(t, s.readPageText("/console/segments/filed"), "all users whose age is greater than 7")
	checkPageShows(t, s.resubmitForm(path, w, url.Values{"do": {"apply"}}).Body.String(), "<h2>Changes applied</h2>")
	checkOmits(t, s.readPageText("/console/segments/filed"), "all units that match")
}

// The size of a page stays bounded with 1,000 experiments and events. An experimenter can open each page, including the customer lookup.
func TestLibrary_manyObjects(t *testing.T) {
	t.Parallel()
	api := newService(t, withTokens(t))
	var all []client.Experiment
	var layers []client.Layer
	var accounts []client.Account
	for i := range 1000 {
		d := sampleDefinition()
		d.Key, d.Name = fmt.Sprint("free_shipping_banner_", i), fmt.Sprint("Free shipping banner ", i)
		d.Layer, d.Eligible = d.Key, `segment("staff")`
		all, layers = append(all, client.Experiment{Definition: d, State: experiment.StateRunning}), append(layers, client.Layer{Key: d.Key, UnitType: "user"})
		accounts = append(accounts, client.Account{Decision: client.Treatment{Experiment: d.Key}, Name: d.Name, Why: "Only 50 % take part, and chance has left this customer out."})
	}
	events := make([]experiment.Event, 1000)
	for i := range events {
		events[i] = newPurchase("ann", fmt.Sprint("order-", i), began.Add(-time.Duration(i)*time.Hour), 1999, "EUR")
	}
	_, err := api.store.ImportEvents(t.Context(), events)
	testkit.NoError(t, err)
	_, err = api.store.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0)
	testkit.NoError(t, err)
	api.HandleFunc("GET /v1/experiments", respondWith(map[string]any{"experiments": all}))
	api.HandleFunc("GET /v1/layers", respondWith(map[string]any{"layers": layers}))
	api.HandleFunc("GET /v1/explain", respondWith(map[string]any{"experiments": accounts}))
	b := newBrowser(t, api)
	b.get("/console/sign-in")
	b.submitForm("/console/sign-in", url.Values{"token": {goodToken}})
	for _, path := range []string{"new-experiment", "experiments/button/edit", "domains/everyone", "segments/staff", "customers?id=ann"} {
		if w := b.get("/console/" + path); w.Code != http.StatusOK || w.Body.Len() > 150_000 {
			t.Errorf("%s: status %d, %d bytes", path, w.Code, w.Body.Len())
		} else {
			t.Logf("%s: %d bytes", path, w.Body.Len())
		}
	}
}
