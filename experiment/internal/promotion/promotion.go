// Package promotion merges a definition from a file with the cluster's definition, so that applying the file keeps what has changed
// only in the cluster. The base of the merge is the definition that the file had at the last apply. The package does no I/O.
//
// The parts that merge separately are the fields of a definition, the rules of a flag, and the treatments and metrics of an experiment.
// See docs/experiments/environments.md.
package promotion

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/threeway"
)

// Side names the side that wins a conflict.
type Side string

// Sides of a merge. Without a preferred side, a conflict stops the apply.
const (
	PreferFile    Side = "file"
	PreferCluster Side = "cluster"
)

// Change says who changed a definition in the cluster. Its fields are zero as far as the cluster has no record.
type Change struct {
	Author string
	Reason string
	At     time.Time
}

// Version is a version of a definition in the cluster.
type Version[T any] struct {
	Change

	Number     int64
	Definition T
}

// Object has the states of one definition.
type Object[T any] struct {
	File    T
	Base    *T // nil if the cluster has no record of an earlier apply
	Cluster *T // nil if the cluster lacks the object

	History  []Version[T] // the cluster's versions, oldest first, also of a deleted object
	Deletion Change       // the deletion, if Cluster is nil
	NewUser  string       // the name of a definition that has begun to refer to the object, if there is one
}

// Divergence is a part of a definition in which a change in the cluster differs from the file.
type Divergence struct {
	Change

	Part          string // such as "rule 2" or "treatment green"; empty for the whole definition
	Cluster, File string // the two values, for people
	IsConflict    bool   // otherwise the cluster's value stays

	experiment string // the experiment whose state in the cluster decides the part, if any
}

// Merged is the result of a merge.
type Merged[T any] struct {
	Definition  *T // nil if the object stays deleted
	Divergences []Divergence
}

// Kind has the rules for merging one kind of definition.
type Kind[T any] struct {
	ignored []string // the fields that belong to one cluster
	lists   []list

	// review, if not nil, can replace the result of merging the parts of an existing object.
	review func(o Object[T], m Merged[T], prefer Side) Merged[T]
}

// list is a field whose elements merge separately.
type list struct {
	field, noun string
	// identify returns a key for each element of each copy. Equal keys mean the same element. The copies are the cluster's, the
	// base, the file's, and then the history.
	identify func(copies [][]string) [][]string
	// review can replace the verdict on an element. past has the element's values in the history, oldest first.
	review   func(d threeway.Difference, past []string, hasRecord bool) threeway.Verdict
	describe func(value string) string
	// findExperiment, if not nil, returns the key of the experiment to which an element belongs, or "".
	findExperiment func(value string) string
	// leads, if not nil, selects the new elements of the file that precede new elements of the cluster. fields has the file's other fields.
	leads    func(value string, fields threeway.List) bool
	numbered bool // people know an element by its position, and not by its key
}

// Merge applies the changes of the file to the cluster's definition.
func (k Kind[T]) Merge(o Object[T], prefer Side) (Merged[T], error) {
	if o.Cluster == nil {
		return k.mergeDeletion(o, prefer)
	}
	definitions := []T{*o.Cluster, *o.Cluster, o.File}
	if o.Base != nil {
		definitions[1] = *o.Base
	}
	m := merger{hasRecord: o.Base != nil, preferFile: prefer == PreferFile}
	for _, v := range o.History {
		definitions, m.changes = append(definitions, v.Definition), append(m.changes, v.Change)
	}
	documents, err := k.split(definitions)
	if err != nil {
		return Merged[T]{}, err
	}
	merged := make(document, len(documents[0]))
	for i, l := range append([]list{{field: "fields", review: reviewRestoration}}, k.lists...) {
		copies := make([]threeway.List, len(documents))
		for j, d := range documents {
			copies[j] = d[i]
		}
		merged[i] = m.mergeList(l, copies, documents[2][0])
	}
	definition, err := k.join(merged)
	result := Merged[T]{Definition: &definition, Divergences: m.divergences}
	if err == nil && k.review != nil {
		result = k.review(o, result, prefer)
	}
	return result, err
}

// mergeDeletion merges a file with an object that the cluster has deleted, or has never had.
func (k Kind[T]) mergeDeletion(o Object[T], prefer Side) (Merged[T], error) {
	d := Divergence{Change: o.Deletion, Cluster: "deleted", File: "defined", IsConflict: true}
	if o.Base != nil {
		isUnchanged, err := k.Equal(*o.Base, o.File)
		if err != nil {
			return Merged[T]{}, err
		}
		switch {
		case !isUnchanged:
			d.File = "changed"
		case o.NewUser != "":
			d.File = "needed by the " + o.NewUser
		default:
			d.IsConflict = false
		}
	}
	if len(o.History) == 0 && o.Deletion.At.IsZero() { // With a base, an earlier apply has left the object out because of a hold.
		if d.Cluster = "not created"; d.IsConflict {
			return Merged[T]{Definition: &o.File}, nil
		}
	}
	if d.IsConflict && prefer == PreferFile {
		return Merged[T]{Definition: &o.File, Divergences: []Divergence{d}}, nil
	}
	return Merged[T]{Divergences: []Divergence{d}}, nil
}

// Equal reports whether a and b differ only in fields that belong to one cluster.
func (k Kind[T]) Equal(a, b T) (bool, error) {
	documents, err := k.split([]T{a, a, b})
	return err == nil && slices.EqualFunc(documents[0], documents[2], slices.Equal), err
}

// TookEffect reports whether a change from base to file, which waited for approval, is part of one of the given later versions.
// prefer is the side that won the change's conflicts, if it had any.
func (k Kind[T]) TookEffect(base *T, file T, later []Version[T], prefer Side) (bool, error) {
	for _, v := range later {
		merged, err := k.Merge(Object[T]{File: file, Base: base, Cluster: &v.Definition}, cmp.Or(prefer, PreferFile))
		if err != nil {
			return false, err
		}
		if isIncluded, err := k.Equal(*merged.Definition, v.Definition); err != nil || isIncluded {
			return isIncluded, err
		}
	}
	return false, nil
}

// merger collects the divergences of one definition.
type merger struct {
	hasRecord, preferFile bool
	changes               []Change // of the versions in the history
	divergences           []Divergence
}

// mergeList merges one list. copies has the cluster's list, the base, the file's list, and then the history.
func (m *merger) mergeList(l list, copies []threeway.List, fileFields threeway.List) threeway.List {
	cluster, base, file, history := copies[0], copies[1], copies[2], copies[3:]
	listPast := func(key string) (values []string) {
		for _, version := range history {
			values = append(values, version.Get(key))
		}
		return values
	}
	review := func(d threeway.Difference) threeway.Verdict { return l.review(d, listPast(d.Key), m.hasRecord) }
	leads := func(item threeway.Item) bool { return l.leads != nil && l.leads(item.Value, fileFields) }
	r := threeway.Merge(base, cluster, file, threeway.Options{PreferTheirs: m.preferFile, Review: review, Leads: leads})
	for _, d := range r.Differences {
		if d.Verdict == threeway.TakeTheirs {
			continue
		}
		out := Divergence{
			Part: l.namePart(d.Key, cluster, file), Cluster: l.describeValue(d.Ours), File: l.describeValue(d.Theirs), IsConflict: d.Verdict == threeway.Conflict,
		}
		// A part that has never changed differs because an earlier apply has left out the file's change.
		if _, hasChanged := findPrevious(listPast(d.Key)); hasChanged || out.IsConflict || !m.hasRecord {
			out.Change = m.findLastChange(listPast(d.Key))
		}
		if l.findExperiment != nil {
			out.experiment = l.findExperiment(cmp.Or(d.Ours, d.Theirs))
		}
		m.divergences = append(m.divergences, out)
	}
	if r.HasOrderConflict || !isInSameOrder(r.List, file) {
		var orders []string
		for _, version := range history {
			orders = append(orders, fmt.Sprint(listKeys(version, cluster)))
		}
		m.divergences = append(m.divergences, Divergence{
			Change: m.findLastChange(orders), Part: "the order of the " + l.field,
			Cluster: l.describeAll(cluster), File: l.describeAll(file), IsConflict: r.HasOrderConflict,
		})
	}
	return r.List
}

// findLastChange returns the change that gave a part the last of its values, one for each version in the history.
func (m *merger) findLastChange(values []string) Change {
	for i, value := range slices.Backward(values) {
		if i == 0 || value != values[i-1] {
			return m.changes[i]
		}
	}
	return Change{}
}

// listKeys returns the keys of l that other has too.
func listKeys(l, other threeway.List) (keys []string) {
	for _, item := range l {
		if other.Get(item.Key) != "" {
			keys = append(keys, item.Key)
		}
	}
	return keys
}

func isInSameOrder(a, b threeway.List) bool { return slices.Equal(listKeys(a, b), listKeys(b, a)) }
