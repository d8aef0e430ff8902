package local

import (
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
