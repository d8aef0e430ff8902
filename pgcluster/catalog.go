package pgcluster

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Backup is a backup in a repository.
type Backup struct {
	Name       string    `json:"name"`
	Kind       JobKind   `json:"kind"`
	Repository int       `json:"repository"` // The number of the repository, starting at 1.
	Began      time.Time `json:"began"`
	Ended      time.Time `json:"ended"` // The earliest time to which the backup can be restored.
	End        Position  `json:"end"`
	Major      int       `json:"postgres_version"`
	Bytes      int64     `json:"bytes"`             // The size of the data.
	Stored     int64     `json:"stored_bytes"`      // The size that the backup added to the repository.
	Damaged    bool      `json:"damaged,omitempty"` // True if pages in the backup have wrong checksums.

	Missing MissingWAL `json:"missing_wal,omitzero"`
}

// Catalog lists the backups of one repository, oldest first.
type Catalog []Backup

// RestoreTarget is the point to restore to. An empty target stands for the latest point in the repository.
type RestoreTarget struct {
	At       time.Time `json:"at,omitzero"`        // The restore includes all transactions committed up to this time.
	Before   LSN       `json:"before,omitempty"`   // Alternatively, the restore includes all WAL before this position.
	Timeline Timeline  `json:"timeline,omitempty"` // The default is the cluster's timeline at the target.
	// A restore point that pg_create_restore_point created. A preview returns its position in "before", which a restore job
	// requires.
	Name string `json:"name,omitempty"`
	// A preview sets this field while its search for the restore point is unfinished: the restore point is not in the WAL from
	// this position on. Repeat the preview with the returned target.
	Searched LSN `json:"searched,omitempty"`
}

// IsLatest reports whether the target is the end of the WAL archive.
func (t RestoreTarget) IsLatest() bool { return t.At.IsZero() && t.Before == 0 && t.Name == "" }

// String describes the target for messages.
func (t RestoreTarget) String() string {
	switch {
	case !t.At.IsZero():
		return Moment(t.At)
	case t.Name != "":
		return fmt.Sprintf("restore point %q", t.Name)
	case t.Before != 0:
		return "LSN " + t.Before.String()
	}
	return "the latest restorable point"
}

// Moment formats a time in the syntax of a restore target.
func Moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.999999Z") }

// ParseMoment parses a time that a user typed. A time without a zone is UTC, like all times that xpd prints. If local
// has a different offset than UTC, such a time is probably a mistake, so ParseMoment rejects it.
func ParseMoment(text string, local *time.Location) (time.Time, error) {
	for _, layout := range []string{"2006-01-02 15:04:05", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02T15:04"} {
		for _, zone := range []string{"Z07:00", " Z07:00", "Z0700", " Z0700", "Z07", " Z07", " UTC"} {
			if t, err := time.Parse(layout+zone, text); err == nil {
				return t.UTC(), nil
			}
		}
		t, err := time.ParseInLocation(layout, text, local)
		if err != nil {
			continue
		}
		if _, offset := t.Zone(); offset != 0 {
			return time.Time{}, fmt.Errorf("the time needs a time zone: write '%s%s' for this machine's local time, or '%sZ' for UTC", text, t.Format("-07:00"), text)
		}
		return t.UTC(), nil
	}
	return time.Time{}, fmt.Errorf("invalid time %q: expected a time such as '2026-12-20 14:05', '2026-12-20 14:05:30.25Z' or '2026-12-20 15:05+01:00'", text)
}

// On returns the target with its timeline set to the timeline that the cluster was on at the target time, if a restore has
// since abandoned that timeline. abandoned lists such timelines, oldest first. Any other target is returned unchanged.
func (t RestoreTarget) On(abandoned []Abandoned) RestoreTarget {
	i := slices.IndexFunc(abandoned, func(a Abandoned) bool { return t.At.Before(a.At) })
	if t.Timeline == 0 && !t.At.IsZero() && i >= 0 {
		t.Timeline = abandoned[i].Timeline
	}
	return t
}

// For returns the newest backup from which replaying WAL along the timeline history l reaches the target. gaps are the periods
// whose WAL is missing from the repository.
func (c Catalog) For(t RestoreTarget, l Lineage, gaps []Gap) (Backup, error) {
	var incomplete Backup
	for _, b := range slices.Backward(c) {
		endsAfterTarget := (!t.At.IsZero() && b.Ended.After(t.At)) || (t.Before != 0 && b.End.LSN > t.Before)
		if !l.Holds(b.End) || endsAfterTarget {
			continue
		}
		if !b.Restorable() {
			incomplete = b
			continue
		}
		for _, g := range gaps {
			if g.To.After(b.Began) && t.At.After(g.From) {
				return Backup{}, fmt.Errorf("the repository is missing WAL after %s: restore to that time, or to the end of a later backup "+
					"(see pgctl backup list), or use --latest for the latest restorable point", Moment(g.From))
			}
		}
		if err := b.checkReachesTarget(t); err != nil {
			return Backup{}, err
		}
		return b, nil
	}
	switch {
	case incomplete.Name != "":
		return Backup{}, fmt.Errorf("cannot restore backup %s: %s. See pgctl backup list for the periods that you can restore",
			incomplete.Name, incomplete.Missing.Describe())
	case len(c) == 0:
		return Backup{}, errors.New("the repository has no backups yet")
	case !t.At.IsZero() && c[0].Ended.After(t.At):
		return Backup{}, fmt.Errorf("%s is before the oldest backup, which ended at %s", t, Moment(c[0].Ended))
	}
	return Backup{}, fmt.Errorf("no backup can be restored to %s on timeline %d", t, l.Current())
}

// Window is a period in which point-in-time recovery can reach every moment.
//
//openapi:inline
type Window struct {
	Repository int       `json:"repository"`
	From       time.Time `json:"from"`
	To         time.Time `json:"to,omitzero"` // The end of the period. If it is absent, the period extends to the end of the WAL archive.
}

// Windows returns the periods that can be restored, oldest first. A restore starts from the newest
// backup before its target, so each backup determines the window up to the next backup.
func (c Catalog) Windows(gaps []Gap) []Window {
	var out []Window
	for _, b := range c {
		if !b.Restorable() {
			continue
		}
		w := Window{Repository: b.Repository, From: b.Ended, To: b.Missing.After}
		if i := slices.IndexFunc(gaps, func(g Gap) bool { return g.To.After(b.Began) }); i >= 0 && (w.To.IsZero() || gaps[i].From.Before(w.To)) {
			w.To = gaps[i].From
		}
		empty, last := !w.To.IsZero() && w.To.Before(w.From), len(out)-1
		switch joins := last >= 0 && (out[last].To.IsZero() || !out[last].To.Before(w.From)); {
		case joins && empty:
			out[last].To = w.From
		case joins:
			out[last].To = w.To
		case !empty:
			out = append(out, w)
		}
	}
	return out
}

// RoomToRestore returns the disk space in bytes that is needed to restore data bytes, including the WAL to replay.
func RoomToRestore(data uint64) uint64 { return data + data/10 + min(data, 1<<30) }

// RestorePreview shows which backup a restore would start from and which data it would discard.
type RestorePreview struct {
	Target      RestoreTarget     `json:"target"` // The target, including its timeline.
	Backup      Backup            `json:"backup"`
	Primary     NodeID            `json:"primary,omitempty"`
	Databases   []string          `json:"databases,omitempty"`   // The databases that currently exist.
	Tablespaces map[string]string `json:"tablespaces,omitempty"` // The directories of the tablespaces, by OID.
	Rows        map[string]int64  `json:"later_rows,omitempty"`  // The number of rows after the target in each of xpd's own tables.
	Warning     string            `json:"warning,omitempty"`

	Recovered int64 `json:"recovered_rows,omitempty"` // The maximum number of lost writes that were recovered after the target.
}

// Holdings lists the backups and the restorable periods of a repository.
//
//openapi:name BackupHoldings
type Holdings struct {
	Repository string   `json:"repository"`
	Backups    Catalog  `json:"backups"`
	Windows    []Window `json:"windows"`
	Error      string   `json:"error,omitempty"` // The reason why the repository could not be read.
}
