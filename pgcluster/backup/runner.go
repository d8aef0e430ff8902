package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Site describes where a node's PostgreSQL server is and how to connect to it.
type Site struct {
	Folder  string // the directory with all files of the PostgreSQL user
	Data    string // the data directory
	Sockets string // the socket directory
	Port    int
	BinDir  func() string // BinDir and Version change with a major upgrade
	Version func() pgcluster.Version
	User    *syscall.Credential // nil for the user of this process
	// Beside returns the path for a named directory on the same disk as the data directory.
	Beside func(name string) string
	// Connect opens a superuser session on a node. The database parameter applies only to the local node.
	Connect func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error)
	Report  func() pgcluster.Report // returns the node's current status
}

// Goal is the part of the cluster state that concerns backups. The values that it points to are never modified.
type Goal struct {
	pgcluster.Heritage // the cluster configuration to store with each backup; backups are disabled if its Plan is nil

	System      string                // the system identifier of the cluster's data
	Former      []string              // the system identifiers from before major upgrades
	Primary     pgcluster.NodeID      // empty while no primary accepts clients
	PrimaryData string                // the primary's data directory
	Lineage     pgcluster.Lineage     // the primary's timeline history
	Proposed    *pgcluster.BackupPlan // a plan that this node must test
	Proposal    uint64                // the ID of Proposed
	Job         *pgcluster.BackupJob  // the cluster's current job, or nil
	Wanted      uint64                // the ID of the restore job whose restored directory is about to become the cluster's data
}

// Table names a table and its timestamp column. A restore test compares the table's latest rows.
type Table struct{ Name, Time string }

// Options configures a Runner. All fields except ImportTimes are required.
type Options struct {
	Site

	Node   pgcluster.NodeID
	Keys   string // the path of the credentials file
	Secret pgcluster.Secret
	Goal   func() Goal
	Remote Remote
	Tables []Table
	Logger *slog.Logger

	// ImportTimes names, by table, the column that says when a row with an earlier timestamp was imported.
	ImportTimes map[string]string
}

// Runner does one node's share of the backup work. Its methods are safe for concurrent use.
type Runner struct {
	Options

	owner userfs.Owner
	dir   string

	mu     sync.Mutex
	tool   *backrest              // nil without a plan, or if pgBackRest or a credential is missing
	report pgcluster.BackupReport // Status adds the state of the repositories

	repositories [pgcluster.MaxRepositories]repositoryState
}

const (
	backupDir = "backup"

	tick                 = 250 * time.Millisecond // between two iterations of a background loop
	healthyCheckInterval = 5 * time.Minute        // between two checks of a working repository
	failedCheckInterval  = 5 * time.Second
)

var errNoRepository = errors.New("this node has no usable backup repository: run pgctl backup list for details")

// New returns a Runner that does nothing until Run.
func New(o Options) *Runner {
	r := &Runner{Options: o, owner: userfs.Owner{Credential: o.User}, dir: filepath.Join(o.Folder, backupDir)}
	r.report.Heritage = readClusterConfig(r.owner, o.Data)
	return r
}

func (r *Runner) updateReport(change func(*pgcluster.BackupReport)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.report)
}

func (r *Runner) currentTool() *backrest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tool
}

// Run runs the background loops that act on the current Goal, until ctx ends.
func (r *Runner) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	steps := []func(context.Context, Goal){(&configurer{r: r}).step, r.testProposedPlan, r.runAssignedJob}
	for i := range pgcluster.MaxRepositories {
		steps = append(steps, (&watcher{r: r, repository: i + 1}).step)
	}
	for _, step := range steps {
		loops.Go(func() {
			for ctx.Err() == nil {
				panics.BackOff(ctx, panics.Catch(ctx, "backups", func() error { step(ctx, r.Goal()); return nil }))
				select {
				case <-ctx.Done():
				case <-poll.Tick(tick):
				}
			}
		})
	}
	loops.Wait()
	return nil
}

// toolConfig returns this node's pgBackRest configuration for a plan, with its files in dir.
func (r *Runner) toolConfig(plan pgcluster.BackupPlan, dir string) (toolConfig, error) {
	k, err := credentials.Read(r.Keys)
	return toolConfig{plan: plan, creds: k, dir: dir, owner: r.owner, data: r.Data, sockets: r.Sockets, port: r.Port, version: r.Version()}, err
}

// source returns a handle for reading a repository. Concurrent callers must pass different scratch directory names.
func (r *Runner) source(b *backrest, repository int, scratchName string, p progress) (source, error) {
	if b == nil {
		return source{}, errNoRepository
	}
	if repository < 1 || repository > len(b.plan.Repositories) {
		return source{}, fmt.Errorf("the backup plan has no repository %d", repository)
	}
	s := source{tool: b, repository: repository, repo: b.plan.Repositories[repository-1], owner: r.owner, scratch: filepath.Join(r.dir, scratchName), progress: p}
	r.trackDamage(&s)
	s.live = r.Goal()
	return s, r.owner.Mkdir(s.scratch)
}

func (r *Runner) withNode(ctx context.Context, node pgcluster.NodeID, do func(*pgx.Conn) error) error {
	if node == "" {
		return errors.New("no primary is accepting connections")
	}
	conn, err := r.Connect(ctx, node, pgconf.Database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return do(conn)
}

func errorFromText(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return summarize(err.Error())
}

// testProposedPlan tests whether a proposed backup plan works on this node, and reports the proposal's ID (Tried) with any error
// (Refusal). The primary tests first, and initializes the repositories for the cluster.
func (r *Runner) testProposedPlan(ctx context.Context, g Goal) {
	if g.Proposed == nil || r.Status().Tried == g.Proposal {
		return
	}
	dir := r.dir + ".try"
	defer r.owner.RemoveAll(dir) //nolint:errcheck // the next test overwrites leftovers
	var version string
	err := func() error {
		s, err := r.toolConfig(*g.Proposed, dir)
		if err != nil {
			return err
		}
		var program string
		if program, version, err = findTool(ctx); err != nil {
			return err
		}
		b, err := s.open(program, version)
		if err != nil {
			return err
		}
		if g.Primary != r.Node {
			return checkRepositories(ctx, b, g, false, false)
		}
		if err := checkRepositories(ctx, b, g, true, true); err != nil {
			return err
		}
		return b.createStanza(ctx)
	}()
	if ctx.Err() == nil {
		r.updateReport(func(s *pgcluster.BackupReport) { s.Tried, s.Refusal, s.Tool = g.Proposal, errorText(err), version })
	}
}

// errNotUpgraded means that the primary has not yet switched the repository to the upgraded data.
var errNotUpgraded = errors.New("the primary has not yet switched the repository to the upgraded data")

// checkRepositories returns an error if a repository of the plan is unreadable or belongs to another cluster. With
// mayBeEmpty, it accepts a repository that no cluster has initialized yet.
func checkRepositories(ctx context.Context, b *backrest, g Goal, isPrimary, mayBeEmpty bool) error {
	for i := range b.plan.Repositories {
		if _, err := checkRepository(ctx, b, i+1, g, isPrimary); err != nil && (!mayBeEmpty || !errors.Is(err, errEmpty)) {
			return err
		}
	}
	return nil
}

// checkRepository returns an error if a repository is unreadable or belongs to another cluster. On the primary, it also
// switches a repository from the data before an upgrade to the current data. It returns the newest archived timeline.
func checkRepository(ctx context.Context, b *backrest, repository int, g Goal, isPrimary bool) (newest pgcluster.Timeline, err error) {
	c, err := b.List(ctx, repository)
	if err == nil && c.system != g.System && slices.Contains(g.Former, c.system) {
		if err = errNotUpgraded; isPrimary {
			if err = b.upgradeStanza(ctx, repository); err == nil {
				c, err = b.List(ctx, repository)
			}
		}
	}
	switch repo := b.plan.Repositories[repository-1]; {
	case errors.Is(err, errEmpty) && repo.Bucket == "":
		return 0, fmt.Errorf("%s: %w; all hosts must share that directory, for example over NFS", repo, err)
	case err != nil:
		return 0, fmt.Errorf("%s: %w", repo, err)
	case c.system != g.System:
		return 0, fmt.Errorf("%s contains the backups of another cluster: choose another directory or prefix", repo)
	}
	return c.current().newestTimeline(), nil
}

// walDisk returns the disk that holds the WAL.
func walDisk(r pgcluster.Report) pgcluster.Disk {
	for _, use := range []string{"wal", "data"} {
		if i := slices.IndexFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == use }); i >= 0 {
			return r.Disks[i]
		}
	}
	return pgcluster.Disk{}
}
