package promotion

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment/wire"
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

	owner   string
	version int64  // the cluster's latest version before the apply
	file    string // the file's definition
	// withoutState is an experiment's definition in the file, with the cluster's state instead of the file's state.
	withoutState string
}

// ListRecords returns the records that differ from earlier after the steps had the given outcomes. It omits the objects for which
// mayChange returns false, because a record decides what the next apply keeps.
func (r Result) ListRecords(earlier []Record, steps []applyplan.Step, outcomes []string, mayChange func(kind, owner string) bool) (records []Record) {
	isStored := map[Record]bool{}
	for _, record := range earlier {
		isStored[record] = true
	}
	firstPending := map[string]int{}
	for i, step := range slices.Backward(steps) {
		if outcomes[i] != wire.StepApplied {
			firstPending[step.Object()] = i
		}
	}
	for _, e := range r.entries {
		switch i, isPending := firstPending[e.Object]; {
		case !isPending:
			e.Applied, e.Waiting, e.WaitingVersion = e.file, "", 0
		case steps[i].IsTransition():
			e.Applied, e.Waiting, e.WaitingVersion = e.withoutState, e.file, e.version
		case outcomes[i] == wire.StepWaiting:
			e.Waiting, e.WaitingVersion = e.file, e.version
		}
		if kind, _ := applyplan.SplitName(e.Object); !isStored[e.Record] && e.Applied+e.Waiting != "" && mayChange(kind, e.owner) {
			records = append(records, e.Record)
		}
	}
	return records
}
