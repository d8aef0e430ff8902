package console_test

import (
	"maps"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const outdatedPreview = "Nothing was saved, because the form or the stored definitions have changed since the preview"

func TestForms_saveOnlyThePreviewedInput(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, newBoolRule("", true))
	s.startInOwnLayer(t, "aimed")
	s.importExposures(t, "aimed", "new", daysAgo(1), "ann")
	for _, c := range []struct {
		path, button, field, previewed, edited string
		more                                   url.Values
	}{
		{chatPage, "save", "rules[0].percent", "5", "90", nil},
		{"/console/new-flag", "save", "key", "first", "second", url.Values{"type": {"boolean"}}},
		{"/console/new-segment", "save", "key", "first", "second", nil},
		{"/console/segments/second", "save", "rule", "vip", "true", nil},
		{"/console/domains/everyone", "save", "holdout", "1", "2", nil},
		{"/console/new-metric", "save", "event", "view", "purchase", url.Values{"name": {"Orders"}}},
		{"/console/new-experiment", "save", "name", "Blue", "Green", nil},
		{"/console/experiments/aimed/edit", "save", "description", "First", "Second", nil},
		{"/console/experiments/aimed/edit", "insist", "eligible", "age > 5", "age > 6", nil},
		{"/console/experiments/aimed/edit", "rerun", "eligible", "age > 7", "age > 8", nil},
		{"/console/upload/definitions", "apply", "text", "segments: [{key: a}]", "segments: [{key: b}]", nil},
	} {
		submit := func(page *httptest.ResponseRecorder, input url.Values) *httptest.ResponseRecorder {
			maps.Copy(input, c.more)
			return s.resubmitForm(c.path, page, input)
		}
		w := submit(s.get(c.path), url.Values{c.field: {c.previewed}})
		checkOmits(t, w.Body.String(), outdatedPreview)
		w = submit(w, url.Values{"do": {c.button}, c.field: {c.edited}})
		checkShows(t, w, outdatedPreview)
		if t.Failed() {
			t.Fatalf("%s stored an edit of %s without a preview", c.path, c.field)
		}
		w = submit(w, url.Values{"do": {c.button}, "reason": {"A reason needs no preview."}})
		if c.button == "apply" {
			checkShows(t, w, "Changes applied")
		} else {
			checkSaved(t, w)
		}
	}
}

func TestForms_saveOnlyThePreviewedImpact(t *testing.T) {
	t.Parallel()
	const steps, restore, segment = "/console/experiments/trial/steps/", chatPage + "/restore?version=1", "/console/segments/vip"
	s := newShop(t)
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "vip"}, 0)
	testkit.NoError(t, err)
	exclusion := newBoolRule(`country == "US"`, false)
	s.putChat(t)
	s.draftChatTest(t)
	s.putChat(t, exclusion, experiment.FlagRule{Experiment: "trial"})

	// A colleague changes the flag between each preview and its confirmation.
	for _, c := range []struct {
		path  string
		input url.Values
		rules []experiment.FlagRule
	}{
		{steps + "start", nil, []experiment.FlagRule{exclusion}},
		{segment, url.Values{"rule": {"true"}}, []experiment.FlagRule{newBoolRule(`segment("vip")`, true), {Experiment: "trial"}}},
		{restore, nil, []experiment.FlagRule{exclusion, {Experiment: "trial"}}},
		{steps + "stop", url.Values{"outcome": {"ship:new"}, "percent": {"10"}}, []experiment.FlagRule{exclusion, {Experiment: "trial"}}},
	} {
		w := s.get(c.path)
		if c.input != nil {
			w = s.resubmitForm(c.path, w, c.input)
		}
		s.putChat(t, c.rules...)
		w = s.resubmitForm(c.path, w, press("save"))
		if checkShows(t, w, outdatedPreview); t.Failed() {
			t.Fatalf("%s applied an impact without a preview", c.path)
		}
		checkSaved(t, s.resubmitForm(c.path, w, url.Values{"do": {"save"}, "accept_bias": {"on"}}))
	}

	// The kill switch never waits.
	checkSaved(t, s.resubmitForm(steps+"new-run", s.get(steps+"new-run"), nil))
	w := s.get(steps + "switch-off")
	s.putChat(t)
	checkSaved(t, s.resubmitForm(steps+"switch-off", w, nil))
}
