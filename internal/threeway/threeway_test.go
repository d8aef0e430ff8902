package threeway_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/threeway"
)

// parse reads a list such as "a1 b2", in which each item is a key of one letter and a value.
func parse(text string) (l threeway.List) {
	for word := range strings.FieldsSeq(text) {
		l = append(l, threeway.Item{Key: word[:1], Value: word[1:]})
	}
	return l
}

func hasConflict(r threeway.Result) bool {
	return r.HasOrderConflict || slices.ContainsFunc(r.Differences, func(d threeway.Difference) bool { return d.Verdict == threeway.Conflict })
}

func TestMerge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ base, ours, theirs, want, wantTheirs string }{
		"different items":       {"a1 b1", "a2 b1", "a1 b2", "a2 b2", ""},
		"the same change":       {"a1", "a2", "a2", "a2", ""},
		"our deletion":          {"a1 b1", "b1", "a1 b2", "b2", ""},
		"insertions in one gap": {"a1 b1", "a1 x1 b1", "a1 y1 b1", "a1 x1 y1 b1", ""},
		"their move":            {"a1 b1 c1", "a1 b2 c1 x1", "c1 a1 b1", "c1 a1 b2 x1", ""},
		"different changes":     {"a1 b1", "a2 b1", "a3 b2", "a2 b2", "a3 b2"},
		"change and deletion":   {"a1 b1", "b1", "a2 b1", "b1", "a2 b1"},
		"move across insertion": {"a1 b1", "a1 x1 b1", "b1 a1", "a1 x1 b1", "b1 a1 x1"},
	} {
		base, ours, theirs := parse(c.base), parse(c.ours), parse(c.theirs)
		if r := threeway.Merge(base, ours, theirs, threeway.Options{}); !slices.Equal(r.List, parse(c.want)) || hasConflict(r) != (c.wantTheirs != "") {
			t.Errorf("%s: got %+v, want %s", name, r, c.want)
		}
		if r := threeway.Merge(base, ours, theirs, threeway.Options{PreferTheirs: true}); c.wantTheirs != "" && !slices.Equal(r.List, parse(c.wantTheirs)) {
			t.Errorf("%s: their side gives %v, want %s", name, r.List, c.wantTheirs)
		}
	}
}

func edit(rng *rand.Rand, l threeway.List) threeway.List {
	l = slices.Clone(l)
	for range rng.IntN(3) {
		item := threeway.Item{Key: fmt.Sprint(rng.IntN(8)), Value: fmt.Sprint(rng.IntN(3))}
		i := slices.IndexFunc(l, func(other threeway.Item) bool { return other.Key == item.Key })
		switch action := rng.IntN(3); {
		case i < 0:
			l = slices.Insert(l, rng.IntN(len(l)+1), item)
		case action == 0:
			l[i] = item
		case action == 1:
			l = slices.Delete(l, i, i+1)
		default:
			moved := l[i]
			l = slices.Delete(l, i, i+1)
			l = slices.Insert(l, rng.IntN(len(l)+1), moved)
		}
	}
	return l
}

func TestMerge_keepsTheChangesOfBothCopies(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		base := edit(rng, parse("01 11 21 31"))
		ours, theirs := edit(rng, base), edit(rng, base)
		r := threeway.Merge(base, ours, theirs, threeway.Options{})
		if again := threeway.Merge(theirs, r.List, theirs, threeway.Options{}); hasConflict(again) || !slices.Equal(again.List, r.List) {
			t.Fatalf("base %v, ours %v, theirs %v: a second merge turns %v into %+v", base, ours, theirs, r.List, again)
		}
		if only := threeway.Merge(base, base, theirs, threeway.Options{}); hasConflict(only) || !slices.Equal(only.List, theirs) {
			t.Fatalf("base %v, theirs %v: got %+v", base, theirs, only)
		}
		for key := range strings.SplitSeq("01234567", "") {
			oursChanged, theirsChanged := ours.Get(key) != base.Get(key), theirs.Get(key) != base.Get(key)
			if oursChanged && r.List.Get(key) != ours.Get(key) || theirsChanged && !hasConflict(r) && r.List.Get(key) != theirs.Get(key) {
				t.Fatalf("base %v, ours %v, theirs %v: %v lost a change of %s", base, ours, theirs, r.List, key)
			}
		}
	}
}
