package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/pipeline/hook"
	sinkapi "github.com/xpd-platform/xpd/pipeline/httpapi"
	"github.com/xpd-platform/xpd/pipeline/kafka"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/pipeline/parquet"
)

const sinkPollInterval = 500 * time.Millisecond

// newSinks returns the runner of the sinks. Raft must be open before the runner starts. The callback Here returns the primary's
// epoch and timeline, and whether this node is that primary. The callback Judge classifies an earlier epoch and timeline.
func newSinks(d *daemon) *outbox.Runner {
	return outbox.New(outbox.Options{
		Store: outbox.Store{DB: d.database}, Tick: sinkPollInterval, Logger: d.Logger, Registry: d.Registry,
		Open: sinkOpener{credentialsFile: d.Keys, nodeDirs: []string{d.Dir, d.pgData}}.open,
		Here: func() (outbox.Term, bool) {
			t := d.pools.Target()
			return outbox.Term{Epoch: t.Epoch, Timeline: uint32(t.Timeline)}, t.Node == d.Node && d.isPrimary()
		},
		Judge: func(earlier outbox.Term) outbox.Past {
			s, _ := d.raft.State()
			return classifyTerm(s, earlier)
		},
	})
}

func sinkRoutes(d *daemon) route.Table {
	return sinkapi.Table(sinkapi.Options{Store: d.sinks.Store, Open: d.sinks.Open, Guard: d.guard, Logger: d.Logger})
}

// classifyTerm determines whether the changes of an earlier term (a primary's epoch and timeline, as recorded in the
// database) still exist (Kept), may have been lost in a failover or a restore (TakenBack), or belong to another cluster
// (Foreign).
func classifyTerm(s failover.State, t outbox.Term) outbox.Past {
	ours := slices.ContainsFunc(s.Epochs, func(e failover.Epoch) bool { return e.Epoch == t.Epoch && e.Timeline == pgcluster.Timeline(t.Timeline) })
	lost := slices.ContainsFunc(s.History, func(e failover.Event) bool { return e.Lost != nil && e.Epoch > t.Epoch })
	if timeline := pgcluster.Timeline(t.Timeline); s.Site != nil { // The term may be one of the other site.
		ours, lost = ours || s.Lineage.Has(timeline), lost || timeline < s.Site.LossBefore
	}
	switch {
	case !ours:
		return outbox.Foreign
	case lost || s.Restored > t.Epoch:
		return outbox.TakenBack
	}
	return outbox.Kept
}

// sinkOpener opens sinks with this host's credentials, which it rereads every time.
type sinkOpener struct {
	credentialsFile string   // path of the credentials file
	nodeDirs        []string // the node's own directories, to which no sink may write
}

// loadCredentials returns a function that looks up one part of the credentials of s. That function returns "" for a missing part.
func (o sinkOpener) loadCredentials(s pipeline.Sink) (pipeline.Keys, error) {
	file, err := credentials.Read(o.credentialsFile)
	return func(part string) string {
		found, _ := file.Get(s.KeyName(part)) // The sink reports missing credentials itself.
		return found[s.KeyName(part)]
	}, err
}

func (o sinkOpener) open(ctx context.Context, s pipeline.Sink) (pipeline.Writer, error) {
	for _, dir := range o.nodeDirs {
		absDir, _ := filepath.Abs(dir)
		if relative, err := filepath.Rel(absDir, s.To); dir != "" && err == nil && filepath.IsLocal(relative) {
			return nil, fmt.Errorf("a sink cannot write to the node's own directory %s: use a directory on another disk that all hosts share", absDir)
		}
	}
	keys, err := o.loadCredentials(s)
	if err != nil {
		return nil, err
	}
	switch s.Kind() {
	case pipeline.KindParquet:
		return parquet.Open(ctx, s, keys)
	case pipeline.KindKafka:
		return kafka.Open(ctx, s, keys)
	case pipeline.KindClickHouse:
		return clickhouse.Open(ctx, s, keys)
	case pipeline.KindWebhook:
		return hook.Open(ctx, s, keys)
	}
	return nil, errors.New("this node does not support the sink's type")
}
