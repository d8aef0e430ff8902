package promotion

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/applyplan"
)

// Record is what the cluster remembers of the file of one object. The definitions are JSON, or empty.
//
// Exported and hand-written files have separate records. A hand-written file that corrects production is therefore a change of the
// cluster, which the next export does not undo.
type Record struct {
	Object     string
	IsExported bool

	Applied        string // the file's definition when the file last took effect
	Waiting        string // a later definition of the file, which had to wait for approval
	WaitingVersion int64  // the version of the object at that time
	WaitingID      int64  // the proposal or change request, if the apply has stored one
	WaitingPrefer  string // the side that the apply preferred in conflicts
}

// withApplied returns r after the given definition has taken effect.
func (r Record) withApplied(definition string) Record {
	return Record{Object: r.Object, IsExported: r.IsExported, Applied: definition}
}

type recordKey struct {
	object     string
	isExported bool
}

// findRecord returns the record for the request's file of an object. A file that has lost the export's marker continues from the
// export's record.
func (m *setMerger) findRecord(object string) Record {
	isExported := slices.Contains(m.Exported, object)
	r, ok := m.records[recordKey{object, isExported}]
	if !ok {
		r = m.records[recordKey{object, true}]
	}
	r.Object, r.IsExported = object, isExported
	return r
}

// decodeRecord returns nil for an empty text.
func decodeRecord[T any](text string) (definition *T, _ error) {
	if text == "" {
		return definition, nil
	}
	if err := json.Unmarshal([]byte(text), &definition); err != nil {
		return nil, fmt.Errorf("decode the record of an earlier apply: %w", err)
	}
	return definition, nil
}

// entry is the record of one object during an apply.
type entry struct {
	Record

	prefer    Side
	isPending bool // the proposal or change request of the record is still open

	owner   string
	version int64  // the cluster's latest version before the apply
	file    string // the file's definition
	// withoutState is an experiment's definition in the file, with the cluster's state instead of the file's state.
	withoutState string
}

// ListAbandoned returns the records whose proposal or change request was open before the apply, although the apply no longer asks for it.
func (r *Result) ListAbandoned(setbacks map[string]Setback) (records []Record) {
	for _, e := range r.entries {
		if e.isPending && (e.Waiting != e.file || slices.Contains(r.leftOut, e.Object)) && !setbacks[e.Object].IsWaiting {
			records = append(records, e.Record)
		}
	}
	return records
}

// Setback is the first step of an object that has not taken effect.
type Setback struct {
	IsTransition bool
	IsWaiting    bool  // otherwise the step was deferred
	ID           int64 // of the proposal or change request of a waiting step
}

// ListRecords returns the records that differ from earlier after the steps. setbacks is indexed by object. ListRecords omits the objects for
// which mayChange returns false, because a record decides what the next apply keeps.
func (r *Result) ListRecords(earlier []Record, setbacks map[string]Setback, mayChange func(kind, owner string) bool) (records []Record) {
	isStored := map[Record]bool{}
	for _, record := range earlier {
		isStored[record] = true
	}
	for _, e := range r.entries {
		setback, hasSetback := setbacks[e.Object]
		switch {
		case !hasSetback:
			e.Record = e.withApplied(e.file)
		case setback.IsTransition:
			e.Record = e.withApplied(e.withoutState)
		}
		if setback.IsTransition || setback.IsWaiting {
			e.Waiting, e.WaitingVersion, e.WaitingID, e.WaitingPrefer = e.file, e.version, setback.ID, string(e.prefer)
		}
		if kind, _ := applyplan.SplitName(e.Object); !isStored[e.Record] && e.Applied+e.Waiting != "" && mayChange(kind, e.owner) {
			records = append(records, e.Record)
		}
	}
	return records
}
