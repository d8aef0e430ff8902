package pool

import (
	"fmt"
	"maps"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SetMembers replaces the set of nodes to which the pools connect. It closes the connections to nodes that were removed
// or have a new address. It skips witnesses, which run no PostgreSQL, and logs and skips members with an invalid
// address.
func (p *Pools) SetMembers(members []pgcluster.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	old := *p.nodes.Load()
	next, err := p.buildNodes(members, old)
	if err != nil {
		p.logger.Error("cannot create a connection pool for a member; skipping the member", "error", err)
	}
	if maps.Equal(old, next) {
		return
	}
	p.nodes.Store(&next)
	for id, n := range next {
		if old[id] != n && p.startNode != nil {
			p.startNode(n)
		}
	}
	for id, n := range old {
		if next[id] == n {
			continue
		}
		if n.stop != nil {
			n.stop()
		}
		n.close(true)
		if next[id] == nil {
			p.metrics.connections.DeleteLabelValues(string(id))
		}
	}
	// Wake the waiting callers, because the primary that they wait for may be among the added nodes.
	previous := p.state.Load()
	p.state.Store(&state{Target: previous.Target, changed: make(chan struct{})})
	close(previous.changed)
}

// node returns the node called id, or nil.
func (p *Pools) node(id pgcluster.NodeID) *node { return (*p.nodes.Load())[id] }

// buildNodes returns a node for each member that runs PostgreSQL, and reuses the unchanged nodes from old. After an error, it still
// returns the nodes that it could create.
func (p *Pools) buildNodes(members []pgcluster.Member, old map[pgcluster.NodeID]*node) (map[pgcluster.NodeID]*node, error) {
	nodes := make(map[pgcluster.NodeID]*node, len(members))
	var failed error
	for _, m := range members {
		if !m.Data() {
			continue
		}
		if n := old[m.ID]; n != nil && n.addr == m.PGAddr() {
			nodes[m.ID] = n
			continue
		}
		config, err := connConfig(m, p.o)
		if err != nil {
			failed = fmt.Errorf("cannot configure the connection pool for node %s: %w", m.ID, err)
			continue
		}
		prepare := p.o.Prepare
		if p.o.isRemote(m.ID) { // Prepare needs a round trip for each statement, whereas a batch prepares all of its statements at once.
			prepare = nil
		}
		nodes[m.ID] = &node{
			id:      m.ID,
			addr:    m.PGAddr(),
			config:  config,
			tls:     p.o.TLS,
			prepare: prepare,
			min:     int(p.o.MinConns),
			slots:   make(chan struct{}, p.o.MaxConns),
			opening: make(chan struct{}, maxOpening),
			idled:   make(chan struct{}, p.o.MaxConns),
			open:    map[*session]struct{}{},
			gauge:   p.metrics.connections.WithLabelValues(string(m.ID)),
			logger:  p.o.Logger.With("node", string(m.ID)),
		}
	}
	return nodes, failed
}
