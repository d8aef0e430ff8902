package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// tool is the interface to the backup program. Repositories are numbered from 1.
type tool interface { //nolint:interfacebloat // one program implements all methods
	// Keep archives a WAL file to a repository, and returns once the repository has the file.
	Keep(ctx context.Context, repository int, path string) error
	// ListWAL returns the sizes of the entries in a directory of the WAL archive, by name. Paths start with the archive ID of a series.
	ListWAL(ctx context.Context, repository int, path string) (map[string]int64, error)
	// ReadWAL returns the decrypted and decompressed content of a segment, errNotArchived or errDamaged.
	ReadWAL(ctx context.Context, repository int, path string) ([]byte, error)
	// Fetch copies a WAL file to the path to, or returns errNotArchived.
	Fetch(ctx context.Context, repository int, name, to string) error
	// History copies a timeline history file from the series with the ID archive to the path to.
	History(ctx context.Context, repository int, archive, name, to string) error
	Backup(ctx context.Context, o backupOptions) error
	// List returns the contents of a repository, or errEmpty if no cluster has used the repository.
	List(ctx context.Context, repository int) (contents, error)
	Restore(ctx context.Context, o restoreOptions) (restoreResult, error)
}

var (
	errNotArchived = errors.New("the WAL file is missing from the backup repository")
	errDamaged     = errors.New("the WAL file is damaged")
	errEmpty       = errors.New("no cluster has initialized the repository: if the repository is a directory, check that the directory is mounted")
)

// progress receives the current step of a long operation.
type progress func(step string)

type backupOptions struct {
	repository    int
	full          bool               // false for an incremental backup
	clusterConfig pgcluster.Heritage // the cluster configuration to store with the backup
	primary       *remotePrimary     // nil if this node is the primary
	progress      progress
}

// contents describes the backups and the WAL in one repository.
type contents struct {
	system  string // the system identifier of the cluster that owns the backups
	backups pgcluster.Catalog
	series  []*series // oldest first; each major upgrade and each rollback starts a new series
}

// series is the backups and WAL of one PostgreSQL system identifier and major version.
type series struct {
	archive string // pgBackRest's archive ID
	backups pgcluster.Catalog
	lastWAL string // the name of the last segment of the newest timeline

	starts      map[string]pgcluster.LSN // the LSN at which each backup's WAL starts, by backup name
	segmentSize uint64                   // 0 if the backups do not reveal it
}

// current returns the series to which new backups and WAL are added.
func (c contents) current() *series {
	if len(c.series) == 0 {
		return &series{}
	}
	return c.series[len(c.series)-1]
}

// seriesFor returns the series of the last backup before a target.
func (c contents) seriesFor(t pgcluster.RestoreTarget) *series {
	for _, s := range slices.Backward(c.series) {
		if len(s.backups) > 0 && (t.At.IsZero() || !s.backups[0].Ended.After(t.At)) && (t.Before == 0 || s.backups[0].End.LSN <= t.Before) {
			return s
		}
	}
	return c.current()
}

type restoreOptions struct {
	backup        pgcluster.Backup
	data          string // the directory to restore into; empty to read only the backup's cluster configuration
	tablespaceDir string // the directory for tablespaces; empty for their original locations
	progress      progress
}

type restoreResult struct {
	restoreCommand string             // the restore_command that fetches WAL
	clusterConfig  pgcluster.Heritage // the cluster configuration that is stored with the backup
	stop           pgcluster.LSN      // if set, recovery stops here instead of at the target time
}
