// Package late declares how the recovery of lost writes passes rows to the experiment store.
package late

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Writer stores rows by the rules for data that arrives late. Every method is idempotent, and discards the rows from before an erasure.
type Writer interface { //nolint:iface,interfacebloat // The store and the recovery share this interface, which has a method for each kind of write.
	AliasAt(ctx context.Context, from, to experiment.Unit, at time.Time) error
	ForgetUnit(ctx context.Context, u experiment.Unit) (experiment.Forgotten, error)
	ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error)
	WriteAssignments(ctx context.Context, decisions []experiment.Decided) error
	WriteExposures(ctx context.Context, exposures []Exposure) error
	WriteEvents(ctx context.Context, events []Event) error

	// RecordBias marks the runs and the holdouts whose units a lost change has treated differently.
	RecordBias(ctx context.Context, change Change) error
	// ListAffectedExperiments returns the keys of the experiments that a lost change of a domain or a segment has given another audience.
	ListAffectedExperiments(ctx context.Context, change Change) ([]string, error)
}

// KindExperiment is the Kind of an experiment's Change.
const KindExperiment experiment.TargetKind = "experiment"

// Change is a lost version of a definition.
type Change struct {
	Kind       experiment.TargetKind
	Key        string
	Version    int64
	At         time.Time
	Author     string
	State      experiment.State // of an experiment
	Layer      string           // of an experiment
	Definition []byte           // in its stored form

	Biased []string // the experiments whose enrolled units the change has excluded or readmitted

	RunStartedAt time.Time // of an experiment's run; zero for a draft
	LastEventAt  time.Time // of the lost history; zero if that history has no events
}

// Exposure is an exposure in a known run.
type Exposure struct {
	ReportedKey   experiment.UnitKey // the unit that the application has named
	AssignmentKey experiment.UnitKey // the unit, or the merged ID that has the unit's assignment
	RunID         int32
	At            time.Time
}

// Event is an event with its original arrival time.
type Event struct {
	experiment.Event

	ReceivedAt time.Time
	IsImported bool // xpd has derived the ID from the row of a file
}
