// Package threeway merges two edited copies of an ordered list, given the list from which both copies started.
package threeway

import "slices"

// Item is an element of a list. The key identifies the element in all copies, and the value is never empty.
type Item struct{ Key, Value string }

// List is an ordered list of items with distinct keys.
type List []Item

// Get returns the value of the item with the given key, or "" if there is no such item.
func (l List) Get(key string) string {
	if i := l.index(key); i >= 0 {
		return l[i].Value
	}
	return ""
}

func (l List) index(key string) int {
	return slices.IndexFunc(l, func(item Item) bool { return item.Key == key })
}

// Verdict says which copy's value an item gets.
type Verdict int

// Verdicts on an item in which the copies differ.
const (
	TakeTheirs Verdict = iota + 1
	KeepOurs
	Conflict
)

// Difference is an item in which the copies differ. An empty value means that the list lacks the item.
type Difference struct {
	Key                string
	Base, Ours, Theirs string
	Verdict            Verdict
}

// Options adjust a merge.
type Options struct {
	// Review, if not nil, can replace the verdict that follows from the three values of an item.
	Review func(Difference) Verdict
	// PreferTheirs resolves conflicts in favor of their copy instead of ours.
	PreferTheirs bool
	// Leads, if not nil, selects the new items of their copy that precede our new items where the order is free.
	Leads func(Item) bool
}

// Result is the outcome of a merge.
type Result struct {
	List        List
	Differences []Difference

	HasOrderConflict bool // no order agrees with the changes of both copies
}

// Merge applies the changes from base to theirs to the list ours. An item that both copies changed in different ways is a conflict.
func Merge(base, ours, theirs List, o Options) Result {
	var r Result
	var leading, merged List
	for i, item := range slices.Concat(ours, theirs) {
		if i >= len(ours) && ours.index(item.Key) >= 0 {
			continue
		}
		d := Difference{Key: item.Key, Base: base.Get(item.Key), Ours: ours.Get(item.Key), Theirs: theirs.Get(item.Key)}
		if item.Value = d.Ours; d.Ours != d.Theirs {
			d.Verdict = o.decide(d)
			r.Differences = append(r.Differences, d)
		}
		if d.Verdict == TakeTheirs || d.Verdict == Conflict && o.PreferTheirs {
			item.Value = d.Theirs
		}
		switch {
		case item.Value == "":
		case i >= len(ours) && o.Leads != nil && o.Leads(item):
			leading = append(leading, item)
		default:
			merged = append(merged, item)
		}
	}
	r.List, r.HasOrderConflict = orders{newOrder(base), newOrder(ours), newOrder(theirs), o.PreferTheirs}.sort(append(leading, merged...))
	return r
}

func (o Options) decide(d Difference) Verdict {
	switch d.Base {
	case d.Ours:
		d.Verdict = TakeTheirs
	case d.Theirs:
		d.Verdict = KeepOurs
	default:
		d.Verdict = Conflict
	}
	if o.Review != nil {
		return o.Review(d)
	}
	return d.Verdict
}
