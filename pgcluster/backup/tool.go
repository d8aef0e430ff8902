package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// tool is all that is asked of the program that keeps backups. Repositories count from 1.
type tool interface { //nolint:interfacebloat // one program does it all
	// Keep puts a file of WAL into every repository, and returns once they have it.
	Keep(ctx context.Context, path string) error
	// Fetch returns errNotKept for a file of WAL that the repository lacks.
	Fetch(ctx context.Context, repository int, name, to string) error
	// History fetches that of a timeline in a series.
	History(ctx context.Context, repository int, archive, name, to string) error
	Backup(ctx context.Context, o taking) error
	// List returns errEmpty for a repository that no cluster has used.
	List(ctx context.Context, repository int) (contents, error)
	Restore(ctx context.Context, o restoring) (restored, error)
}

var (
	errNotKept = errors.New("the repository lacks that file of WAL")
	errEmpty   = errors.New("nothing of a cluster is there")
)

// progress hears what long work is at.
type progress func(step string)

type taking struct {
	repository int
	full       bool
	heritage   pgcluster.Heritage
	primary    *remotePrimary // nil: this node is it
	progress   progress
}

type contents struct {
	system  string // PostgreSQL's identifier of whose they are
	backups pgcluster.Catalog
	series  []*series // oldest first: an upgrade begins another, and so does its undoing
}

// series is backups and WAL that belong together.
type series struct {
	archive string // what the tool calls it
	backups pgcluster.Catalog
	lastWAL string // the name of the last segment of the newest timeline
}

// current returns the series that the repository adds to.
func (c contents) current() *series {
	if len(c.series) == 0 {
		return &series{}
	}
	return c.series[len(c.series)-1]
}

// at returns the series of the last backup before a target.
func (c contents) at(t pgcluster.RestoreTarget) *series {
	for _, s := range slices.Backward(c.series) {
		if len(s.backups) > 0 && (t.At.IsZero() || !s.backups[0].Ended.After(t.At)) && (t.Before == 0 || s.backups[0].End.LSN <= t.Before) {
			return s
		}
	}
	return c.current()
}

type restoring struct {
	backup   pgcluster.Backup
	data     string
	spaces   string // the folder for tablespaces; empty: where they were
	progress progress
}

type restored struct {
	fetch    string // as restore_command
	heritage pgcluster.Heritage
}
