package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// This file has the health checks for load balancers. Each responds from memory with one line of text. A node whose
// lease has expired fails every check except /live, because its state may be outdated.

// serveCheck returns a handler that responds with 200 and the text from check, or with 503 and the error.
func serveCheck(check func(*http.Request) (string, error)) route.Handler {
	return route.Raw[route.None, string](func(w http.ResponseWriter, r *http.Request) error {
		status := http.StatusOK
		line, err := check(r)
		if p, ok := errors.AsType[*checkFailedError](err); ok {
			status, line = http.StatusServiceUnavailable, p.Error()
		} else if err != nil {
			return err
		}
		line += "\n"
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Content-Length", strconv.Itoa(len(line)))
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, line) // A write error means that the client has disconnected.
		return nil
	})
}

// AcceptOptions lets a load balancer request the health checks with OPTIONS, which is HAProxy's default method. With that
// method, Patroni's paths for the primary work too, so that a configuration for Patroni only needs another port.
func AcceptOptions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			switch r.URL.Path {
			case "/", "/master", "/read-write":
				r = convertToGet(r, "/primary")
			case "/live", "/ready", "/readyz", "/primary", "/replica", "/sync":
				r = convertToGet(r, r.URL.Path)
			}
		}
		next.ServeHTTP(w, r)
	})
}

func convertToGet(r *http.Request, path string) *http.Request {
	get := r.Clone(r.Context())
	get.Method, get.URL.Path, get.URL.RawPath = http.MethodGet, path, ""
	return get
}

// checkFailedError is the reason why a health check failed.
type checkFailedError struct{ reason string }

func (e *checkFailedError) Error() string { return e.reason }

func checkFailed(format string, args ...any) error {
	return &checkFailedError{fmt.Sprintf(format, args...)}
}

func (s *server) live(*http.Request) (string, error) { return "live", nil }

func (s *server) ready(*http.Request) (string, error) {
	if err := s.Ready(); err != nil {
		return "", &checkFailedError{err.Error()}
	}
	return "ready", nil
}

// healthSnapshot is the input of the health checks for this node's PostgreSQL.
type healthSnapshot struct {
	state failover.State
	view  failover.View
	own   pgcluster.Report // This node's latest report.
}

// healthSnapshot returns the current input of the health checks. It fails if this node has no lease, if no primary
// accepts clients, or if the local PostgreSQL is down or unresponsive.
func (s *server) healthSnapshot() (healthSnapshot, error) {
	st, _ := s.State()
	c := healthSnapshot{state: st, view: s.View()}
	c.own = c.view.Reports[s.Self].Report
	switch {
	case s.Lease.Left() <= 0:
		return c, checkFailed("%s has no lease, so its cluster state may be out of date", s.Self)
	case st.Primary.Access != failover.AccessOpen && !st.IsStandbySite():
		return c, checkFailed("no primary accepts clients")
	case !c.own.Running():
		return c, checkFailed("PostgreSQL on %s is %s", s.Self, c.own.Process)
	case c.own.AnsweredAgo >= s.Policy.Hung:
		return c, checkFailed("PostgreSQL on %s does not respond", s.Self)
	}
	return c, nil
}

func (s *server) isPrimary(*http.Request) (string, error) {
	c, err := s.healthSnapshot()
	if err != nil {
		return "", err
	}
	p := c.state.Primary
	if c.state.IsStandbySite() {
		return "", checkFailed("%s is in the standby site", s.Self)
	}
	if p.Node != s.Self {
		return "", checkFailed("the primary is %s, not %s", p.Node, s.Self)
	}
	// Led is the last epoch in which this node became primary, and Open is the epoch in which it admits clients.
	if c.own.Role != pgcluster.RolePrimary || c.own.Led != p.Epoch || c.own.Open != p.Epoch {
		return "", checkFailed("the primary %s does not accept clients yet", s.Self)
	}
	if refusal := c.own.WriteRefused; refusal != nil {
		return "", checkFailed("%s refuses writes: %s", s.Self, refusal.Error)
	}
	return fmt.Sprintf("primary of epoch %d", p.Epoch), nil
}

// isReplica passes if the local PostgreSQL streams from the primary, has no configured replay delay, and is within the limit of
// the query parameter lag.
func (s *server) isReplica(r *http.Request) (string, error) {
	bound, err := parseLag(r.URL.Query().Get("lag"))
	if err != nil {
		return "", err
	}
	c, err := s.healthSnapshot()
	if err != nil {
		return "", err
	}
	_, gap, lag, err := s.replicationStatus(c)
	if err != nil {
		return "", err
	}
	if m, _ := c.state.Member(s.Self); m.Delay > 0 {
		return "", checkFailed("%s replays with a delay of %v", s.Self, m.Delay)
	}
	line := fmt.Sprintf("replica, %d bytes and %v behind", gap, lag.Round(time.Millisecond))
	if bound.bytes >= 0 && gap > bound.bytes || bound.time >= 0 && lag > bound.time {
		return "", &checkFailedError{line}
	}
	return line, nil
}

// isSync passes if the local PostgreSQL streams from the primary as a member of the sync set, according to both Raft and the primary.
func (s *server) isSync(*http.Request) (string, error) {
	c, err := s.healthSnapshot()
	if err != nil {
		return "", err
	}
	sender, _, _, err := s.replicationStatus(c)
	if err != nil {
		return "", err
	}
	if !c.state.Sync.Durable.Has(s.Self) || sender.SyncPriority == 0 {
		return "", checkFailed("%s is not a synchronous standby: commits do not wait for this node", s.Self)
	}
	return fmt.Sprintf("in the sync set %v", c.state.Sync.Durable), nil
}

// replicationStatus returns the primary's walsender for this standby, the bytes of WAL that the standby has not
// replayed, and an upper bound on the age of the standby's data.
func (s *server) replicationStatus(c healthSnapshot) (sender pgcluster.Sender, gap int64, lag time.Duration, err error) { //nolint:revive // The three results describe one stream.
	p := c.state.Primary
	if p.Node == s.Self || c.own.Role != pgcluster.RoleStandby {
		return sender, 0, 0, checkFailed("%s is not a standby", s.Self)
	}
	if c.state.IsStandbySite() {
		gap, lag, err = s.measureLagInStandbySite(c)
		return sender, gap, lag, err
	}
	primary, ok := c.view.Reports[p.Node]
	age := c.view.Now - primary.At
	if !ok || age >= s.Policy.Silence {
		return sender, 0, 0, checkFailed("the primary %s is unreachable, so the lag of %s is unknown", p.Node, s.Self)
	}
	sender, ok = primary.Report.Sender(s.Self)
	if !ok || !sender.Streaming || !c.own.Receiver.Streaming || c.own.Followed != p.Epoch {
		return sender, 0, 0, checkFailed("%s does not stream from the primary %s", s.Self, p.Node)
	}
	if primaryLSN := primary.Report.Position.LSN; primaryLSN > c.own.Replayed {
		gap = int64(primaryLSN - c.own.Replayed) //nolint:gosec // The difference is the size of existing WAL.
	}
	return sender, gap, age + sender.ReplayLag, nil
}

// measureLagInStandbySite returns how far the local PostgreSQL is behind the primary of the other site.
func (s *server) measureLagInStandbySite(c healthSnapshot) (gap int64, lag time.Duration, err error) {
	site := failover.DescribeSite(c.state, c.view, s.Policy)
	if !site.Streaming || site.LagBytes < 0 || !c.own.Receiver.Streaming || c.own.Followed != c.state.Primary.Epoch {
		return 0, 0, checkFailed("%s does not receive WAL from the active site", s.Self)
	}
	relay := c.view.Reports[site.Relay].Report
	cascade, _ := relay.Sender(s.Self)
	behind := max(relay.Position.LSN, c.own.Replayed) - c.own.Replayed
	return site.LagBytes + int64(behind), site.Silent + site.Lag + cascade.ReplayLag, nil //nolint:gosec // The difference is the size of existing WAL.
}

// lagBound is the maximum lag of a replica. A negative field means no limit.
type lagBound struct {
	bytes int64
	time  time.Duration
}

// parseLag reads a duration such as 10s or a size such as 16MB, in powers of 1024.
func parseLag(text string) (lagBound, error) {
	bound := lagBound{bytes: -1, time: -1}
	if text == "" {
		return bound, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		bound.time = d
		return bound, nil
	}
	for _, unit := range []struct {
		name  string
		shift uint
	}{{"kB", 10}, {"MB", 20}, {"GB", 30}, {"B", 0}} {
		number, found := strings.CutSuffix(text, unit.name)
		n, err := strconv.ParseUint(number, 10, 32)
		if found && err == nil {
			bound.bytes = int64(n) << unit.shift
			return bound, nil
		}
	}
	return bound, invalid("lag", fmt.Sprintf("must be a duration such as 10s or a size such as 16MB, but is %.40q", text))
}
