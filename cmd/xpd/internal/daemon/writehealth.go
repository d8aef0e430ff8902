package daemon

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/writehealth"
)

// writeRoutes are the routes on which applications write.
var writeRoutes = [...]string{"/v1/treatments", "/v1/exposures", "/v1/events", "/v1/treatments/batch", "/v1/decisions", "/v1/aliases"} //nolint:gochecknoglobals // a constant list

var errInternal = errors.New("every response has the status 500, and xpd's log has the error")

// routeHealth tracks the internal errors of each of writeRoutes. It covers the failures outside the store's queues.
type routeHealth [len(writeRoutes)]writehealth.Tracker

// observe records a response.
func (h *routeHealth) observe(route string, code int, now time.Time) {
	switch i := slices.Index(writeRoutes[:], route); {
	case i < 0:
	case code < http.StatusMultipleChoices:
		h[i].RecordSuccess()
	case code == http.StatusInternalServerError:
		h[i].RecordFailure(now, errInternal)
	}
}

// writePath is one kind of write with its latest failures.
type writePath struct {
	writehealth.Streak

	purpose string // such as "store events"
	// isVital is true for the writes that treatments need. The other kinds usually fail on all nodes at once, which is no reason
	// for a load balancer to withhold treatments from users.
	isVital bool
}

// listWritePaths returns the store's queues, which know the cause of a failure, and then the routes.
func (d *daemon) listWritePaths() []writePath {
	var paths []writePath
	for _, q := range pgstore.Queues(d.service.Store) {
		paths = append(paths, writePath{q.Failures, q.Purpose, q.Assigns})
	}
	for i, route := range writeRoutes {
		paths = append(paths, writePath{d.requestStats.routes[i].Streak(), "serve " + route, route == "/v1/treatments"})
	}
	return paths
}

// checkHealth is checkReady for load balancers. It also fails while the API's writes keep failing. The error omits the
// cause, because health checks need no token.
func (d *daemon) checkHealth() error {
	if err := d.checkReady(); err != nil {
		return err
	}
	for _, p := range d.listWritePaths() {
		if p.isVital && p.FailsHealthCheck(time.Now()) {
			return fmt.Errorf("the API cannot %s: pgctl doctor shows the cause", p.purpose)
		}
	}
	return nil
}

// warnAboutWrites returns a critical finding if the API's writes keep failing on this node. Other findings cover the
// reasons of checkReady.
func (d *daemon) warnAboutWrites() []finding.Finding {
	for _, p := range d.listWritePaths() {
		if p.KeepsFailing(time.Now()) && d.checkReady() == nil {
			return []finding.Finding{{
				Code: explain.CodeWritesFail, Severity: finding.SeverityCritical,
				Problem: fmt.Sprintf("the API has been unable to %s since %s: %.300s", p.purpose, explain.Time(p.First), strings.Join(strings.Fields(p.Err.Error()), " ")),
				Do: "fix the cause of the error; pgctl top shows what requests wait for, and pg/log/postgres.log on the primary shows the failing statement; " +
					"if a library cannot be loaded after a package upgrade, run pgctl restart --all",
			}}
		}
	}
	return nil
}
