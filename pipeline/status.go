package pipeline

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// Errors returned by operations on sinks.
var (
	// ErrNoSink means that no sink has the name. Clients compare the text with the responses of older nodes, so do not change it.
	ErrNoSink = errors.New("there is no such sink")
	// ErrExists means that a sink has the name and another definition.
	ErrExists = errors.New("a sink with that name already exists with another definition: use xpd sink create --replace to change the sink")
	// ErrTooMany means that the cluster already has MaxSinks sinks.
	ErrTooMany = fmt.Errorf("the cluster already has the maximum of %d sinks: remove a sink first", MaxSinks)
	// ErrSameAsTo means that another sink has the same address (Sink.To).
	ErrSameAsTo = errors.New("another sink has that address")
	// ErrStale means that a table was added again to a sink that had stopped receiving it.
	ErrStale = errors.New("a table that was removed from a sink cannot be added again, because the sink has missed its deletions: use a new, empty destination")
	// ErrUsed means that the destination of a new sink still holds data from a sink that was removed.
	ErrUsed = errors.New("the destination already has rows of the current generation, some of which may have been deleted since: " +
		"empty the destination, or use another address")
)

// Sinks is the status of all sinks.
//
//openapi:name SinkList
type Sinks struct {
	Place *Place   `json:"place,omitempty"` // The latest offset in the change stream. Absent if there is no sink.
	Sinks []Status `json:"sinks"`
}

// Named returns the status of the named sink, or an error that wraps ErrNoSink.
func (list Sinks) Named(name string) (Status, error) {
	var names []string
	for _, s := range list.Sinks {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return Status{}, fmt.Errorf("%w: %q (existing sinks: %s)", ErrNoSink, name, cmp.Or(strings.Join(names, ", "), "none"))
}

// Status is the definition and the progress of a sink.
//
//openapi:name SinkStatus
type Status struct {
	Sink

	Paused bool  `json:"paused"`
	Place  Place `json:"place"` // The sink has every change up to this offset.
	Whole  bool  `json:"whole"` // The backfill is complete, so the sink matches xpd's data at its offset.

	ExactFrom *int64 `json:"exact_from,omitempty"` // The first position at which the sink matches xpd's data.

	Copying string  `json:"copying,omitempty"` // The table that is being backfilled.
	Copied  float64 `json:"copied,omitempty"`  // The fraction of that table that has been backfilled.

	LagRows    int64   `json:"lag_rows"`      // The number of changes that the sink has not received.
	LagSeconds float64 `json:"lag_seconds"`   // The age of the oldest change that the sink has not received.
	Backlog    int64   `json:"backlog_bytes"` // The size of the undelivered changes that PostgreSQL keeps for the sink.

	Error        string     `json:"error,omitempty"` // The error of the last attempt, or why xpd paused the sink.
	FailingSince *time.Time `json:"failing_since,omitempty"`
	OverflowedAt *time.Time `json:"overflowed_at,omitempty"` // When the backlog was dropped. Absent once the sink is backfilled again.
	EmptiedAt    *time.Time `json:"emptied_at,omitempty"`    // When xpd found that the sink had lost its data. Absent once the sink is backfilled again.

	Warning string `json:"warning,omitempty"` // A problem that does not stop the sink.
}

// State returns a short description of the sink's state, for display.
func (s Status) State() string {
	switch {
	case s.Paused:
		return "paused"
	case s.Error != "":
		return "failing"
	case s.Copying != "":
		return fmt.Sprintf("backfilling %s, %.0f %%", s.Copying, 100*s.Copied)
	case s.LagSeconds > float64(s.Every)+15: // Allow 15 seconds for the delivery of a batch.
		return "lagging"
	}
	return "streaming"
}

// Lag formats the sink's lag in rows and time.
func (s Status) Lag() string {
	if s.LagRows == 0 {
		return "none"
	}
	return words.CountNoun(s.LagRows, "row") + ", " + words.CoarseDuration(time.Duration(s.LagSeconds*float64(time.Second)))
}

// Remarks returns the errors, warnings and notices to display next to the sink's state.
func (s Status) Remarks() []string {
	const minute = "2006-01-02 15:04 UTC"
	var remarks []string
	if s.Error != "" && s.FailingSince != nil {
		remarks = append(remarks, "since "+s.FailingSince.UTC().Format(minute)+": "+s.Error)
	}
	switch {
	case s.OverflowedAt != nil:
		remarks = append(remarks, "the backlog was dropped at "+s.OverflowedAt.UTC().Format(minute)+", so xpd backfills all rows again")
	case s.EmptiedAt != nil:
		remarks = append(remarks, "the destination was found empty at "+s.EmptiedAt.UTC().Format(minute)+", so xpd backfills all rows again")
	case !s.Whole && s.Copying == "" && s.LagRows == 0:
		remarks = append(remarks, "the sink may be missing older rows; to backfill all rows, run xpd sink replay "+s.Name)
	}
	if s.Warning != "" {
		remarks = append(remarks, "warning: "+s.Warning)
	}
	return remarks
}

// failureGracePeriod is how long a sink may fail before Trouble reports it.
const failureGracePeriod = time.Minute

// Trouble describes a problem of the sink that needs an operator's attention, or returns "".
func (s Status) Trouble(now time.Time) string {
	var text string
	switch {
	case s.FailingSince != nil && (s.Paused || now.Sub(*s.FailingSince) >= failureGracePeriod):
		text = s.Error
	case s.Backlog > s.MaxBacklog/2:
		text = fmt.Sprintf("the backlog is %s, and its limit is %s", words.Size(s.Backlog), words.Size(s.MaxBacklog))
	case s.EmptiedAt != nil:
		text = "the destination has lost its data, so xpd backfills all rows again"
	case s.OverflowedAt == nil:
		return ""
	default:
		text = s.State()
	}
	if s.OverflowedAt != nil {
		text += "; the backlog was dropped, so xpd backfills all rows again"
	}
	return text
}
