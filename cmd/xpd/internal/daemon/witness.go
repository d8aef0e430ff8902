package daemon

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// nodeAgent is the daemon's interface to the agent of the local PostgreSQL, or to a witness.
type nodeAgent interface {
	clusterapi.Agent
	stateFollower

	Run(ctx context.Context) error
	Report() pgcluster.Report
	RunningSettings(ctx context.Context) ([]pgcluster.RunningSetting, error)
}

// stateFollower is the part of an agent that receives the Raft state directly, instead of commands from the Raft leader.
type stateFollower interface {
	clusterapi.UpgradeSource

	Configure(c pgcluster.Config)
	Upgrading(g pgcluster.UpgradeGoal)
	Release(primary pgcluster.NodeID)
}

var (
	_ nodeAgent = (*agent.Agent)(nil)
	_ nodeAgent = (*witness)(nil)
)

// errWitness is a witness's response to every request that needs PostgreSQL.
var errWitness = errors.New("this node is a witness and has no PostgreSQL")

// witness stands in for an agent on a node without PostgreSQL.
type witness struct {
	mu      sync.Mutex
	report  pgcluster.Report
	changed chan struct{} // closed and replaced with every change of report
}

func newWitness(node pgcluster.NodeID) *witness {
	return &witness{
		report:  pgcluster.Report{Node: node, Seq: 1, Process: pgcluster.ProcessStopped, Role: pgcluster.RoleNone},
		changed: make(chan struct{}),
	}
}

// Run implements nodeAgent: there is nothing to run.
func (w *witness) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Submit implements nodeAgent. A witness refuses every order (a command from the Raft leader).
func (w *witness) Submit(context.Context, pgcluster.Order) error { return errWitness }

// Upgrading implements nodeAgent. It receives the desired state of a major upgrade, which a witness ignores.
func (w *witness) Upgrading(pgcluster.UpgradeGoal) {}

// Release implements nodeAgent. A witness has no PostgreSQL to release.
func (w *witness) Release(pgcluster.NodeID) {}

// AnswerPeer implements nodeAgent. It would stream data to another node during a major upgrade, but a witness has no data.
func (w *witness) AnswerPeer(context.Context, string, io.Reader, io.Writer) error { return errWitness }

// RunningSettings implements nodeAgent.
func (w *witness) RunningSettings(context.Context) ([]pgcluster.RunningSetting, error) {
	return nil, errWitness
}

// Report implements nodeAgent.
func (w *witness) Report() pgcluster.Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.report
	r.Wall = time.Now()
	return r
}

// Changed implements nodeAgent. It returns the status report once its sequence number exceeds after, or when ctx ends.
func (w *witness) Changed(ctx context.Context, after uint64) pgcluster.Report {
	for {
		w.mu.Lock()
		r, changed := w.report, w.changed
		w.mu.Unlock()
		r.Wall = time.Now()
		if r.Seq > after {
			return r
		}
		select {
		case <-ctx.Done():
			return r
		case <-changed:
		}
	}
}

// Configure implements nodeAgent. A witness only records the configuration's version.
func (w *witness) Configure(c pgcluster.Config) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.Version <= w.report.Config {
		return
	}
	w.report.Config = c.Version
	w.report.Seq++
	close(w.changed)
	w.changed = make(chan struct{})
}
