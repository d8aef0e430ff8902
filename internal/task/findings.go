package task

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
)

// codeTaskFails is the pgctl doctor code for background tasks that keep failing.
const codeTaskFails finding.Code = "XPD-D057"

// A task is reported when its consecutive failures reach both limits. The limits are high enough to ignore the errors
// during a failover.
const (
	reportAfterFailures = 3
	reportAfter         = 2 * time.Minute
)

// Findings returns the tasks' own findings, and a warning about the tasks that keep failing.
func (r *Runner) Findings() []finding.Finding {
	var findings []finding.Finding
	var failing []string
	for _, t := range r.tasks {
		if t.Findings != nil {
			_ = t.recorder.Catch("the findings of "+t.workerName(), func() error { // The recorder reports a panic.
				findings = append(findings, t.Findings()...)
				return nil
			})
		}
		// Check IsPrimary too, because a long step or pause can delay the reset of the failure count after the primary has moved.
		s := t.streak.Load()
		keepsFailing := s != nil && s.count >= reportAfterFailures && s.last.Sub(s.first) >= reportAfter
		if keepsFailing && r.o.IsPrimary() {
			failing = append(failing, fmt.Sprintf("%s (%.300s)", t.Name, strings.Join(strings.Fields(s.lastError), " ")))
		}
	}
	return append(findings, finding.WarnAbout(failing, codeTaskFails, "these background tasks keep failing",
		"fix the cause of the error, which xpd's log on that node shows in full; xpd retries the tasks automatically")...)
}
