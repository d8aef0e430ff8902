package pool

import (
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// reachability tracks how long a PostgreSQL server has been unreachable.
type reachability struct {
	mu    sync.Mutex
	tried bool      // at least one connection attempt has been recorded
	since time.Time // zero while the server is reachable
}

// record stores the result of a connection attempt. ok is true if the server was reachable.
func (r *reachability) record(ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tried = true
	switch {
	case ok:
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = time.Now()
	}
}

// downtime returns how long the server has been unreachable, or false before the first attempt.
func (r *reachability) downtime() (time.Duration, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() {
		return 0, r.tried
	}
	return time.Since(r.since), true
}

// Lost returns how long each node's PostgreSQL server has been unreachable, or 0 for a reachable server. It omits nodes
// that have not been tried yet.
func (p *Pools) Lost() map[pgcluster.NodeID]time.Duration {
	out := map[pgcluster.NodeID]time.Duration{}
	for id, n := range *p.nodes.Load() {
		if d, tried := n.reach.downtime(); tried {
			out[id] = d
		}
	}
	return out
}
