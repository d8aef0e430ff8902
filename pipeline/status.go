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
	ErrNoSink   = errors.New("there is no such sink")
	ErrExists   = errors.New("a sink of that name is defined otherwise: xpd sink add --replace changes it")
	ErrTooMany  = fmt.Errorf("there are %d sinks already", MaxSinks)
	ErrSameAsTo = errors.New("another sink has that address")
	ErrStale    = errors.New("it has missed deletions in a table that it once got: give it an empty address")
	ErrUsed     = errors.New("that address has rows of this generation, of which some may have been deleted since: empty it, or give another")
)

// Sinks is the status of all sinks.
//
//openapi:name SinkList
type Sinks struct {
	Place *Place   `json:"place,omitempty"` // The offset of the latest change that has been assigned one.
	Sinks []Status `json:"sinks"`
}

// Named returns the status of the named sink, or an error that wraps ErrNoSink.
func (all Sinks) Named(name string) (Status, error) {
	var names []string
	for _, s := range all.Sinks {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return Status{}, fmt.Errorf("%w as %q, but %s", ErrNoSink, name, cmp.Or(strings.Join(names, ", "), "none at all"))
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

	LagRows    int64   `json:"lag_rows"`
	LagSeconds float64 `json:"lag_seconds"` // The age of the oldest change that the sink has not received.
	Backlog    int64   `json:"backlog_bytes"`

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
		return fmt.Sprintf("copying %s, %.0f %%", s.Copying, 100*s.Copied)
	case s.LagSeconds > float64(s.Every)+15:
		return "behind"
	}
	return "following"
}

// Lag formats the sink's lag in rows and time.
func (s Status) Lag() string {
	if s.LagRows == 0 {
		return "none"
	}
	return words.Counted(s.LagRows, "row") + ", " + words.Span(time.Duration(s.LagSeconds*float64(time.Second)))
}

// Remarks returns the errors, warnings and notices to display next to the sink's state.
func (s Status) Remarks() []string {
	const minute = "2006-01-02 15:04 UTC"
	var all []string
	if s.Error != "" && s.FailingSince != nil {
		all = append(all, "since "+s.FailingSince.UTC().Format(minute)+": "+s.Error)
	}
	switch {
	case s.OverflowedAt != nil:
		all = append(all, "its backlog was dropped at "+s.OverflowedAt.UTC().Format(minute)+", and it gets all rows again")
	case s.EmptiedAt != nil:
		all = append(all, "it was found emptied at "+s.EmptiedAt.UTC().Format(minute)+", and gets all rows again")
	case !s.Whole && s.Copying == "" && s.LagRows == 0:
		all = append(all, "it may lack older rows, until all are sent again: xpd sink replay "+s.Name)
	}
	if s.Warning != "" {
		all = append(all, "warning: "+s.Warning)
	}
	return all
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
		text = fmt.Sprintf("%s wait for it, of at most %s", words.Size(s.Backlog), words.Size(s.MaxBacklog))
	case s.EmptiedAt != nil:
		text = "it has lost what it had, and gets all rows again"
	case s.OverflowedAt == nil:
		return ""
	default:
		text = s.State()
	}
	if s.OverflowedAt != nil {
		text += "; its backlog was dropped, and it gets all rows again"
	}
	return text
}
