package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestVersions(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	a.mustSend(t, 200, "PATCH", "/v1/experiments/button?reason=for%20the%20summer", `{"description":"summer"}`)
	a.mustSend(t, 200, "POST", "/v1/experiments/button/pause?reason=broken%20page", "")
	all, err := a.client.Versions().List(t.Context(), "button")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range all {
		if v.Author != "127.0.0.1" || v.At.IsZero() || v.Definition != nil {
			t.Errorf("version %d is listed as %+v", v.Version, v)
		}
		line := string(v.State) + ": " + v.Reason
		for _, c := range v.Changes {
			line += "; " + c.Field
		}
		got = append(got, line)
	}
	if diff := cmp.Diff([]string{"paused: broken page; state", "running: for the summer; description", "running: ; state", "draft: "}, got); diff != "" {
		t.Errorf("versions (-want +got):\n%s", diff)
	}

	// Sending the definition of an old version reverts the experiment to that definition.
	old, err := a.client.Versions().Get(t.Context(), "button", 2)
	if err != nil || old.Definition == nil || old.Definition.Description != "" {
		t.Fatalf("version 2 = %+v, %v", old, err)
	}
	back, err := json.Marshal(old.Definition)
	if err != nil {
		t.Fatal(err)
	}
	if got := a.mustSend(t, 200, "PUT", "/v1/experiments/button", string(back), "If-Match", `"4"`); strings.Contains(got.body, "summer") {
		t.Errorf("after the revert: %s", got.body)
	}
	for _, path := range []string{"/v1/experiments/nope/versions", "/v1/experiments/button/versions/9", "/v1/experiments/button/versions/x"} {
		a.mustSend(t, 404, "GET", path, "")
	}
	a.mustSend(t, 422, "PATCH", "/v1/experiments/button?reason=a%0Ab", `{"description":"x"}`)
}

// A dry run reports the effect of a change and stores nothing.
func TestDryRun(t *testing.T) {
	t.Parallel()
	a := newAPI(t)
	createSampleData(t, a)
	before := a.dumpState(t)
	got := a.mustSend(t, 200, "PATCH", "/v1/experiments/button?dry_run=1", `{"treatments":[{"key":"blue","control":true,"weight":3,"values":{"button":"blue","columns":4}},{"key":"green","weight":1,"values":{"button":"green","columns":4}}]}`)
	var tried client.Experiment
	if err := json.Unmarshal([]byte(got.body), &tried); err != nil {
		t.Fatal(err)
	}
	switch {
	case tried.Version != 3 || tried.Treatments[0].Weight != 3:
		t.Errorf("the response does not show the edited experiment: %s", got.body)
	case tried.Units == nil || *tried.Units != 1 || len(tried.Changes) != 1 || tried.Changes[0].Effect != experiment.EffectNewUnits || len(tried.Warnings) != 1:
		t.Errorf("the response does not describe the effects: %s", got.body)
	case got.Header.Get("ETag") != `"2"`:
		t.Errorf("ETag %s, want the ETag of the unchanged experiment", got.Header.Get("ETag"))
	}
	for _, try := range []struct{ method, path, body string }{
		{"POST", "/v1/experiments?dry_run=1", strings.Replace(oldJSON, `"old"`, `"other"`, 1)},
		{"POST", "/v1/experiments/button/stop?dry_run=true", `{"ship":"green"}`},
		{"POST", "/v1/experiments/cart/start?dry_run=1", ""},
		{"POST", "/v1/experiments/button/switch-off?dry_run=1", ""},
	} {
		a.mustSend(t, 200, try.method, try.path, try.body)
	}
	a.mustSend(t, 422, "POST", "/v1/experiments/button/stop?dry_run=perhaps", "")
	a.mustSend(t, 400, "GET", "/v1/experiments/button?dry_run=1", "")
	if diff := cmp.Diff(before, a.dumpState(t)); diff != "" {
		t.Errorf("the dry run changed the stored data (-before +after):\n%s", diff)
	}
}
