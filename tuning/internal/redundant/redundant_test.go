package redundant_test

import (
	"testing"

	"github.com/xpd-platform/xpd/tuning/internal/redundant"
)

func TestIndex_Instead(t *testing.T) {
	t.Parallel()
	index := func(name string, change func(*redundant.Index), keys ...string) redundant.Index {
		i := redundant.Index{Table: "item", Name: name, Method: "btree", Keys: keys}
		change(&i)
		return i
	}
	same := func(*redundant.Index) {}
	unique := func(i *redundant.Index) { i.Unique = true }
	needed := func(i *redundant.Index) { i.Unique, i.Needed = true, true }
	included := func(i *redundant.Index) { i.Included = 1 }
	for name, tt := range map[string]struct {
		a, b      redundant.Index
		droppable string
	}{
		"the same":             {index("a", same, "x"), index("b", same, "x"), "b"},
		"beginning":            {index("a", same, "x"), index("b", same, "x", "y"), "a"},
		"end":                  {index("a", same, "y"), index("b", same, "x", "y"), ""},
		"beginning, of a gist": {index("a", func(i *redundant.Index) { i.Method = "gist" }, "x"), index("b", func(i *redundant.Index) { i.Method = "gist" }, "x", "y"), ""},
		"one is unique":        {index("a", same, "x"), index("b", unique, "x"), "a"},
		"unique beginning":     {index("a", unique, "x"), index("b", same, "x", "y"), ""},
		"of a constraint":      {index("a", unique, "x"), index("b", needed, "x"), "a"},
		"both of constraints":  {index("a", needed, "x"), index("b", needed, "x"), ""},
		"more in it":           {index("a", included, "x"), index("b", same, "x", "y"), ""},
		"more in the other":    {index("a", same, "x"), index("b", included, "x"), "a"},
		"only some rows":       {index("a", same, "x"), index("b", func(i *redundant.Index) { i.Predicate = "y" }, "x"), ""},
		"of another table":     {index("a", same, "x"), index("b", func(i *redundant.Index) { i.Table = "user" }, "x"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all, droppable := []redundant.Index{tt.a, tt.b}, ""
			for _, i := range all {
				if i.FindCovering(all) >= 0 {
					droppable += i.Name
				}
			}
			if droppable != tt.droppable {
				t.Errorf("the redundant index is %q, want %q", droppable, tt.droppable)
			}
		})
	}
}
