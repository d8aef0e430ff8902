package report

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/internal/columnar"
)

// EngineOptions configures the report engine, which computes reports on a columnar copy of the data. With the zero value,
// PostgreSQL computes all reports.
type EngineOptions struct {
	Dir         string // the absolute path of the copy's directory
	Node        string // a name that is unique among the nodes of the cluster
	Program     string // the path of xpd-engine; "" searches beside this program and in PATH, and "off" deletes the copy
	MemoryBytes int64  // 0 means 1 GB
	DiskBytes   int64  // 0 means a fifth of the disk
	Required    bool   // every report waits for the engine, and fails instead of falling back to PostgreSQL; for tests
	// NodeMemoryBytes is optional. With it, the engine gets less than MemoryBytes where PostgreSQL's shared buffers leave no room.
	NodeMemoryBytes int64

	Logger   *slog.Logger          // may be nil
	Registry prometheus.Registerer // may be nil
}

func newCopy(o Options) *columnar.Copy {
	e := o.Engine
	return columnar.New(columnar.Options{
		DB: database{o.DB, o.Writer}, Node: cmp.Or(e.Node, "local"), Program: e.Program, Dir: e.Dir, MemoryBytes: e.MemoryBytes, DiskBytes: e.DiskBytes,
		NodeMemoryBytes: e.NodeMemoryBytes, HasNormalPriority: e.Required,
		Logger: cmp.Or(e.Logger, slog.New(slog.DiscardHandler)), Registry: e.Registry,
	})
}

// database joins the two interfaces of Options.
type database struct {
	DB
	Writer
}

func (d database) ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return pgtx.ReadLong(ctx, d.DB, tables, fn)
}

// Run runs the report engine until ctx ends, and lets computations continue after their requests have ended. A Reporter without
// an engine also works without Run.
func (r *Reporter) Run(ctx context.Context) error {
	stop := r.results.Start()
	defer stop()
	panics.Loop(ctx, "the report engine's supervisor", r.copy.Run)
	return nil
}
