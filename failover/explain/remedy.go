package explain

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Remedy returns advice for an order that keeps failing in the same way, or "" while a retry may still succeed. The
// failures come from PostgreSQL's programs, so Remedy can only match their error messages.
func Remedy(r pgcluster.Report) string {
	if !r.Order.Stuck || r.Order.Error == "" {
		return ""
	}
	for _, known := range []struct{ cause, do string }{
		{"is of postgresql", "give it the cluster's version of PostgreSQL, as the error says"},
		{"no space left on device", "make room on the disk"},
		{"make room", "make room on the disk"},
		{"tablespace", "let PostgreSQL's OS user write where the tablespaces of the primary are: the same paths are used there"},
		{"permission denied", "give the files that the error names to PostgreSQL's OS user"},
		{"connection refused", "see whether this host reaches PostgreSQL on the primary's"},
		{"timeout", "see whether this host reaches PostgreSQL on the primary's"},
		{"has already been removed", "have its data copied anew: pgctl reclone " + string(r.Node)},
		{"control file", "have its data copied anew: pgctl reclone " + string(r.Node)},
		{"invalid checkpoint", "have its data copied anew: pgctl reclone " + string(r.Node)},
	} {
		if strings.Contains(strings.ToLower(r.Order.Error), known.cause) {
			return fmt.Sprintf("on %s: %s", r.Node, known.do) + retryHint(r)
		}
	}
	return fmt.Sprintf("on %s: read pg/log/postgres.log and fix what it names", r.Node) + retryHint(r)
}

// retryHint returns a clause that says that xpd retries by itself and, for a clone, how to skip the backoff.
func retryHint(r pgcluster.Report) string {
	if r.Role == pgcluster.RoleNone {
		return "; it goes on by itself within minutes, or at once: pgctl reclone " + string(r.Node)
	}
	return "; it goes on by itself"
}
