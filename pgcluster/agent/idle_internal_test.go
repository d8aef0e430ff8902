package agent

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestIsIdle(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*publisher){
		"":                   nil,
		"news":               func(p *publisher) { p.lastActivity = time.Now().Add(time.Hour) },
		"an order":           func(p *publisher) { p.report.Order.Done = false },
		"a start":            func(p *publisher) { p.report.Process = pgcluster.ProcessStarting },
		"no stream":          func(p *publisher) { p.report.Receiver.Streaming = false },
		"a primary, unheard": func(p *publisher) { p.report.Receiver.HeardAgo = recentContact },
	} {
		p := newPublisher("n1", nil)
		p.report.Process, p.report.Role, p.report.Order.Done, p.report.Receiver.Streaming = pgcluster.ProcessRunning, pgcluster.RoleStandby, true, true
		if change != nil {
			change(p)
		}
		if got := p.isIdle(); got != (change == nil) {
			t.Errorf("isIdle() with %q = %t", name, got)
		}
	}
}
