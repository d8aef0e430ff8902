package console_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestFlagPreview_hasOneLineForEachPairOfValues(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, newBoolRule(`country == "US"`, false), experiment.FlagRule{Experiment: "trial"})
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start)
	w := s.resubmitForm(chatPage, s.get(chatPage), url.Values{"do": {"preview"}, "rules[0].when": {`country == "FR"`}})
	checkShows(t, w, "<summary>2 groups of users</summary>", `Up to 5 % of users that match country == "US"`, "a listed group may be empty")
	preview, _, _ := strings.Cut(w.Body.String(), `id="history"`)
	if lines := strings.Count(preview, `<div class="values">`); lines != 2 {
		t.Errorf("the impact has %d lines, want one for each direction", lines)
	}
}

func TestFlagPreview_showsTheChangedPathsOfJSON(t *testing.T) {
	t.Parallel()
	const page = "/console/flags/box"
	s := newShop(t)
	value, err := experiment.JSONValue(map[string]any{"color": "red", "limits": map[string]int{"daily": 3}})
	testkit.NoError(t, err)
	_, err = s.store.Flags().Put(t.Context(), experiment.FlagDefinition{Key: "box", Default: value}, 0)
	testkit.NoError(t, err)
	w := s.resubmitForm(page, s.get(page), url.Values{"do": {"preview"}, "default": {`{"color": "red", "limits": {"daily": 5}}`}})
	if n := strings.Count(w.Body.String(), "<code>limits.daily</code>: <del><code>3</code></del> → <ins><code>5</code></ins>"); n != 2 {
		t.Errorf("the path is shown %d times, want in the change and in the impact: %s", n, w.Body)
	}
}
