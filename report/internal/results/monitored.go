package results

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/report/internal/refresh"
)

// monitoredResults holds the latest small results that guardrails and alerts have received. These readers repeat their requests
// every few seconds, which would keep the engine busy without any new data. The zero value is empty.
type monitoredResults struct {
	mu      sync.Mutex
	entries map[string]monitoredResult // by Job.id
}

type monitoredResult struct {
	text              json.RawMessage
	facts             refresh.Facts
	computedAt, useAt time.Time
}

// get returns the job's result if it is still current. changes is the present count of changes.
func (m *monitoredResults) get(job Job, changes int64) json.RawMessage {
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok := m.entries[job.id()]
	if !ok || !refresh.Decide(refresh.State{Facts: e.facts, Age: time.Since(e.computedAt), NewChanges: changes - e.facts.Changes}).IsCurrent {
		return nil
	}
	e.useAt = time.Now()
	m.entries[job.id()] = e
	return e.text
}

// put keeps the result of a finished computation, and forgets the results that are no longer monitored.
func (m *monitoredResults) put(job Job, c *computation) {
	const maxUnused = 10 * time.Minute
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[string]monitoredResult{}
	}
	maps.DeleteFunc(m.entries, func(_ string, e monitoredResult) bool { return time.Since(e.useAt) > maxUnused })
	m.entries[job.id()] = monitoredResult{c.text, c.outcome.Facts, c.tracker.started, time.Now()}
}
