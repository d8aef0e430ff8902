package pgconf

import (
	"slices"
	"sync"
	"time"
)

// Limits on the age and the number of reported changes.
const (
	changeRetention = time.Hour
	maxChanges      = 20
)

// Changes tracks recent changes that users made, for example with ALTER SYSTEM, to settings that only xpd may change.
type Changes struct {
	report func([]string)

	mu     sync.Mutex
	recent []change // newest last
}

type change struct {
	text string
	at   time.Time
}

// NewChanges returns a Changes that calls report with each updated list.
func NewChanges(report func([]string)) *Changes { return &Changes{report: report} }

// Record adds one change for each description in texts, and reports the updated list.
func (c *Changes) Record(now time.Time, texts ...string) {
	c.mu.Lock()
	for _, text := range texts {
		if n := len(c.recent); n == 0 || c.recent[n-1].text != text {
			c.recent = append(c.recent, change{text, now})
		}
	}
	c.mu.Unlock()
	c.Prune(now)
}

// Prune drops expired and excess changes, and reports the remaining list.
func (c *Changes) Prune(now time.Time) {
	c.mu.Lock()
	recent := slices.DeleteFunc(c.recent, func(o change) bool { return now.Sub(o.at) > changeRetention })
	recent = recent[max(0, len(recent)-maxChanges):]
	c.recent = recent
	var list []string
	for _, o := range recent {
		list = append(list, o.text+" at "+o.at.UTC().Format(time.RFC3339))
	}
	c.mu.Unlock()
	c.report(list)
}
