package local

import (
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// During a rolling upgrade, an older node reports merges without adding them to the lists.
func TestApplyGrant_keepsOnlyCompleteLists(t *testing.T) {
	t.Parallel()
	v := &view{}
	for i, step := range []struct {
		hasDefinitions bool
		lists          experiment.ListHashes
		want           string
		lacksLists     bool
	}{
		{true, experiment.ListHashes{"staff": []byte("bbbbbbbb")}, "bbbbbbbb", false},
		{false, experiment.ListHashes{"staff": nil}, "bbbbbbbb", false},
		{false, experiment.ListHashes{"staff": []byte("aaaaaaaabbbbbbbb")}, "aaaaaaaabbbbbbbb", false},
		{false, nil, "", false},
		{false, experiment.ListHashes{"staff": []byte("cccccccc")}, "", true},
		{true, experiment.ListHashes{"staff": []byte("dddddddd")}, "dddddddd", false},
	} {
		g := experiment.Grant{Version: 1, Cursor: "cursor", Lists: step.lists}
		if step.hasDefinitions {
			g.Definitions = &experiment.Portable{}
		}
		var err error
		if v, err = v.applyGrant(g, nil, time.Now(), &ruleCache{}); err != nil {
			t.Fatal(err)
		}
		if list, known := v.lists["staff"]; string(list) != step.want || known != (step.want != "") || v.lacksLists != step.lacksLists {
			t.Errorf("after grant %d, the lists are %q, and lacksLists is %t", i, v.lists, v.lacksLists)
		}
	}
}

func TestListUndone(t *testing.T) {
	t.Parallel()
	define := func(version int64, switchedOff bool) *experiment.Portable {
		return &experiment.Portable{
			Flags:       []experiment.FeatureFlag{{FlagDefinition: experiment.FlagDefinition{Key: "search"}, Version: version, SwitchedOff: switchedOff}},
			Experiments: []experiment.PortableExperiment{{Key: "button", Version: version}, {Key: "unchanged", Version: 7}},
		}
	}
	want := []string{"experiment button went from version 3 back to 2", "flag search went from version 3 back to 2 and lost its kill switch"}
	if got := listUndone(define(3, true), define(2, false)); !slices.Equal(got, want) {
		t.Errorf("after a restore: %q, want %q", got, want)
	}
	if got := listUndone(define(3, true), define(4, false)); len(got) > 0 {
		t.Errorf("after an ordinary change: %q", got)
	}
}
