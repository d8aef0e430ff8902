package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// keeper has pgBackRest's configuration follow the plan, the keys and the disk. It waits for no repository.
type keeper struct {
	r *Runner

	plan             *pgcluster.BackupPlan
	next, nextTool   time.Time
	program, version string
	failed           bool
}

func (k *keeper) step(ctx context.Context, g Goal) {
	r := k.r
	if g.System != "" && r.Status().Heritage != nil { // the new cluster has taken it
		if r.owner.RemoveAll(filepath.Join(r.Data, heritageFile)) == nil {
			r.tell(func(s *pgcluster.BackupReport) { s.Heritage = nil })
		}
	}
	if g.Plan == k.plan && time.Now().Before(k.next) || g.Plan == nil && k.plan == nil {
		return
	}
	if g.Plan == nil {
		k.plan = nil
		_ = r.owner.RemoveAll(r.dir) // it holds keys, and is written anew with the next plan
		r.tell(func(s *pgcluster.BackupReport) {
			r.tool, s.Problem, s.Waiting, s.Gap = nil, "", 0, pgcluster.Gap{}
		})
		return
	}
	if len(r.Report().Disks) == 0 {
		return // the agent has not looked yet
	}
	k.plan, k.next = g.Plan, time.Now().Add(2*time.Second)
	waiting, gap := r.waiting(), r.dropped()
	bound := g.Plan.Bound(walDisk(r.Report()), waiting)
	b, err := k.open(ctx, *g.Plan, bound)
	if err != nil && waiting > bound { // without keys or pgBackRest the disk must not fill either
		err = errors.Join(err, r.owner.Mkdir(r.dir), r.owner.ReplaceUnsynced(filepath.Join(r.dir, keepScript), []byte(drop(r.dir)+"\n")))
	}
	r.tell(func(s *pgcluster.BackupReport) {
		if err != nil || k.failed {
			s.Problem = text(err)
		}
		if gap.To.After(s.Gap.To) {
			s.Gap = gap
		}
		if r.tool, s.Tool, s.Waiting, s.Bound = b, k.version, waiting, bound; b != nil {
			s.Kit = digest(b.plan, b.keys, r.Secret)
		}
	})
	k.failed = err != nil
}

func (k *keeper) open(ctx context.Context, plan pgcluster.BackupPlan, bound uint64) (*backrest, error) {
	s, err := k.r.setup(plan, k.r.dir)
	if err != nil {
		return nil, err
	}
	if time.Now().After(k.nextTool) { // it may have been upgraded
		if k.program, k.version, err = findTool(ctx); err != nil {
			return nil, err
		}
		k.nextTool = time.Now().Add(time.Minute)
	}
	s.bound = bound
	return s.open(k.program, k.version)
}

// watcher looks at the repositories now and then, and when this node has become primary.
type watcher struct {
	r *Runner

	next   time.Time
	kit    string
	system string
	mended pgcluster.Timeline
}

func (w *watcher) step(ctx context.Context, g Goal) {
	r, b := w.r, w.r.opened()
	if b == nil || g.System == "" {
		return
	}
	status := r.Status()
	if status.Kit != w.kit || g.System != w.system {
		w.mended, w.next = 0, time.Time{} // the repositories may be others, or the data
	}
	promoted := g.Primary == r.Node && w.mended != g.Lineage.Current() && status.Problem == ""
	if !promoted && status.Kit == w.kit && time.Now().Before(w.next) {
		return
	}
	err := reach(ctx, b, g, g.Primary == r.Node && r.Report().SystemID == g.System, false)
	if err == nil && g.Primary == r.Node {
		if err = w.mend(ctx, b, g.Lineage); err == nil {
			err = w.archiver(ctx)
		}
	}
	if ctx.Err() != nil {
		return
	}
	w.kit, w.system, w.next = status.Kit, g.System, time.Now().Add(lookWell)
	if err != nil {
		w.next = time.Now().Add(lookUnwell)
	}
	r.tell(func(s *pgcluster.BackupReport) {
		if r.tool != nil && !errors.Is(err, errFormer) {
			s.Problem = text(err)
		}
		if err == nil {
			s.System = g.System
		}
	})
}

func (w *watcher) mend(ctx context.Context, b *backrest, l pgcluster.Lineage) error {
	if w.mended == l.Current() {
		return nil
	}
	for i := range b.plan.Repositories {
		s, err := w.r.source(b, i+1, "mend", nil)
		if err != nil {
			return err
		}
		gap, err := w.r.mend(ctx, s, l)
		if err != nil {
			return fmt.Errorf("archive the WAL of former primaries: %w", err)
		}
		if gap {
			w.r.tell(func(s *pgcluster.BackupReport) { s.Gap = pgcluster.Gap{To: time.Now().UTC()} })
		}
	}
	w.mended = l.Current()
	return nil
}

// archiver says if somebody has given it another command.
func (w *watcher) archiver(ctx context.Context) error {
	var other string
	_ = w.r.ask(ctx, w.r.Node, func(conn *pgx.Conn) error { // a server that does not answer is found elsewhere
		return conn.QueryRow(ctx, `SELECT name FROM pg_file_settings WHERE name IN ('archive_mode', 'archive_command', 'archive_library')
			AND sourcefile LIKE '%/postgresql.auto.conf'`).Scan(&other)
	})
	if other != "" {
		return fmt.Errorf("ALTER SYSTEM has set %[1]s, which keeps WAL from the repository: ALTER SYSTEM RESET %[1]s", other)
	}
	return nil
}
