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

	"github.com/xpd-platform/xpd/internal/keys"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Site is a node's PostgreSQL.
type Site struct {
	Folder  string // with everything of PostgreSQL's user
	Data    string
	Sockets string
	Port    int
	BinDir  func() string // an upgrade changes both
	Version func() pgcluster.Version
	User    *syscall.Credential // nil: this process's
	// Beside returns a place on the disk of the data.
	Beside func(name string) string
	// Connect opens a superuser's session on a node. Only on this one can the database be chosen.
	Connect func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error)
	Report  func() pgcluster.Report
}

// Goal is what the cluster has agreed on. What it points to never changes.
type Goal struct {
	pgcluster.Heritage // without a Plan there are no backups

	System      string
	Former      []string         // system ids of before upgrades
	Primary     pgcluster.NodeID // empty while none is open
	PrimaryData string
	Lineage     pgcluster.Lineage
	Proposed    *pgcluster.BackupPlan // for this node to try
	Proposal    uint64
	Job         *pgcluster.BackupJob
	Wanted      uint64 // the job whose copy is about to become the cluster's data
}

// Table is one whose latest rows a test compares.
type Table struct{ Name, Time string }

// Options is what a Runner is made of. All fields are required.
type Options struct {
	Site

	Node   pgcluster.NodeID
	Keys   string // the file
	Secret pgcluster.Secret
	Goal   func() Goal
	Remote Remote
	Tables []Table
	Logger *slog.Logger
}

// Runner is one node's part in backups. Its methods may be called from any goroutine.
type Runner struct {
	Options

	owner userfs.Owner
	dir   string

	mu     sync.Mutex
	tool   *backrest // nil without a plan, or what it needs
	report pgcluster.BackupReport
}

const (
	ownFolder = "backup"

	tick       = 250 * time.Millisecond
	lookWell   = 5 * time.Minute // between two looks at repositories that answer
	lookUnwell = 5 * time.Second
)

var errOff = errors.New("this node has no repository: see pgctl backup list")

// New returns a Runner that does nothing until Run.
func New(o Options) *Runner {
	r := &Runner{Options: o, owner: userfs.Owner{Credential: o.User}, dir: filepath.Join(o.Folder, ownFolder)}
	r.report.Heritage = readHeritage(r.owner, o.Data)
	return r
}

// Status returns what the cluster is told.
func (r *Runner) Status() pgcluster.BackupReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report
}

func (r *Runner) tell(change func(*pgcluster.BackupReport)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.report)
}

func (r *Runner) opened() *backrest {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tool
}

// Run follows the goal until ctx ends.
func (r *Runner) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	for _, step := range []func(context.Context, Goal){(&keeper{r: r}).step, (&watcher{r: r}).step, r.try, r.work} {
		loops.Go(func() {
			for ctx.Err() == nil {
				step(ctx, r.Goal())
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

// setup returns what pgBackRest is told of this node, with its files in dir.
func (r *Runner) setup(plan pgcluster.BackupPlan, dir string) (setup, error) {
	k, err := keys.Read(r.Keys)
	return setup{plan: plan, keys: k, dir: dir, owner: r.owner, data: r.Data, sockets: r.Sockets, port: r.Port, version: r.Version()}, err
}

// source returns a repository. Who uses it beside others names a folder of their own.
func (r *Runner) source(b *backrest, repository int, user string, p progress) (source, error) {
	if b == nil {
		return source{}, errOff
	}
	if repository < 1 || repository > len(b.plan.Repositories) {
		return source{}, fmt.Errorf("there is no repository %d", repository)
	}
	s := source{tool: b, repository: repository, where: b.plan.Repositories[repository-1], owner: r.owner, scratch: filepath.Join(r.dir, user), progress: p}
	return s, r.owner.Mkdir(s.scratch)
}

func (r *Runner) ask(ctx context.Context, node pgcluster.NodeID, do func(*pgx.Conn) error) error {
	if node == "" {
		return errors.New("no primary is open")
	}
	conn, err := r.Connect(ctx, node, pgconf.Database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return do(conn)
}

// List returns what a repository holds.
func (r *Runner) List(ctx context.Context, repository int) (pgcluster.Catalog, error) {
	s, err := r.source(r.opened(), repository, "asked", nil)
	if err != nil {
		return nil, errors.Join(err, problem(r.Status().Problem))
	}
	c, err := s.tool.List(ctx, repository)
	return c.backups, err
}

func problem(text string) error {
	if text == "" {
		return nil
	}
	return errors.New(text)
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return brief(err.Error())
}

// try finds out whether a proposed plan works here. The primary comes first, and makes the
// repositories the cluster's.
func (r *Runner) try(ctx context.Context, g Goal) {
	if g.Proposed == nil || r.Status().Tried == g.Proposal {
		return
	}
	dir := r.dir + ".try"
	defer r.owner.RemoveAll(dir) //nolint:errcheck // the next try writes over it
	var version string
	err := func() error {
		s, err := r.setup(*g.Proposed, dir)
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
			return reach(ctx, b, g, false, false)
		}
		if err := reach(ctx, b, g, true, true); err != nil {
			return err
		}
		return b.prepare(ctx)
	}()
	if ctx.Err() == nil {
		r.tell(func(s *pgcluster.BackupReport) { s.Tried, s.Refusal, s.Tool = g.Proposal, text(err), version })
	}
}

// errFormer is a repository that the primary has yet to tell of an upgrade.
var errFormer = errors.New("it is of the data before the upgrade yet")

// reach says why a repository is not this cluster's, or cannot be read. The primary, which leads,
// has one of former data follow.
func reach(ctx context.Context, b *backrest, g Goal, leads, mayBeEmpty bool) error {
	for i, where := range b.plan.Repositories {
		c, err := b.List(ctx, i+1)
		if err == nil && c.system != g.System && slices.Contains(g.Former, c.system) {
			if err = errFormer; leads {
				if err = b.follow(ctx); err == nil {
					c, err = b.List(ctx, i+1)
				}
			}
		}
		switch {
		case errors.Is(err, errEmpty) && mayBeEmpty:
		case errors.Is(err, errEmpty) && where.Bucket == "":
			return fmt.Errorf("%s: %w; all hosts must share that folder, as by NFS", where, err)
		case err != nil:
			return fmt.Errorf("%s: %w", where, err)
		case c.system != g.System:
			return fmt.Errorf("%s holds the backups of another cluster: choose another folder in it", where)
		}
	}
	return nil
}

// walDisk returns the disk that WAL is on.
func walDisk(r pgcluster.Report) pgcluster.Disk {
	for _, use := range []string{"wal", "data"} {
		if i := slices.IndexFunc(r.Disks, func(d pgcluster.Disk) bool { return d.Use == use }); i >= 0 {
			return r.Disks[i]
		}
	}
	return pgcluster.Disk{}
}
