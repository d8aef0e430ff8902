package explain

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Remedy returns advice for an order (a command from the controller to the node's agent) that keeps failing in the same
// way, or "" while a retry may still succeed. The report has only the error's text, which comes from PostgreSQL's
// programs or from the agent of any xpd release, so Remedy matches fragments of that text.
func Remedy(r pgcluster.Report) string {
	if !r.Order.Stuck || r.Order.Error == "" {
		return ""
	}
	const (
		diskRemedy    = "free disk space"
		networkRemedy = "check that this host can connect to PostgreSQL on the primary"
	)
	recloneRemedy := "copy the data from the primary again with pgctl reclone " + string(r.Node)
	for _, known := range []struct{ cause, remedy string }{
		{"is of postgresql", "give the node the cluster's PostgreSQL version, as the error describes"},
		{"requires postgresql", "give the node the cluster's PostgreSQL version, as the error describes"},
		{"no space left on device", diskRemedy},
		{"make room", diskRemedy},
		{"tablespace", "give PostgreSQL's OS user write access to the paths of the primary's tablespaces, because a standby uses the same paths"},
		{"permission denied", "make PostgreSQL's OS user the owner of the files that the error names"},
		{"connection refused", networkRemedy},
		{"timeout", networkRemedy},
		{"has already been removed", recloneRemedy},
		{"control file", recloneRemedy},
		{"invalid checkpoint", recloneRemedy},
	} {
		if strings.Contains(strings.ToLower(r.Order.Error), known.cause) {
			return fmt.Sprintf("on %s: %s", r.Node, known.remedy) + retryHint(r)
		}
	}
	return fmt.Sprintf("on %s: read pg/log/postgres.log and fix the error that it reports", r.Node) + retryHint(r)
}

// retryHint returns a clause that says that xpd retries by itself and, for a clone, how to skip the backoff.
func retryHint(r pgcluster.Report) string {
	if r.Role == pgcluster.RoleNone {
		return "; xpd retries within minutes, or immediately if you run pgctl reclone " + string(r.Node)
	}
	return "; xpd retries automatically"
}
