package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Surveyor runs the preflight check of a major upgrade on this node. It reports its progress through step.
type Surveyor interface {
	Survey(ctx context.Context, q pgcluster.SurveyRequest, step func(string)) (pgcluster.Survey, error)
}

// A preflight check can outlast a request, so clients poll it. The check is cancelled when no client has polled it for
// preflightIdleTimeout. Each poll waits up to preflightWait for the result.
const (
	preflightWait        = time.Second
	preflightIdleTimeout = 10 * time.Second
)

// preflights serves the preflight check of a major upgrade, which the API calls a survey. One check runs at a time.
type preflights struct {
	s *server

	mu   sync.Mutex
	last *preflightJob // The running or most recently finished job, or nil.
}

// preflightJob is one run of the preflight check.
type preflightJob struct {
	pgcluster.SurveyRequest

	idle *time.Timer // Cancels the job when it fires.
	done chan struct{}

	step   string           // The current step. Guarded by preflights.mu.
	result pgcluster.Survey // Valid once done is closed, as is err.
	err    error
}

// serve handles one poll of a client. It starts the requested check unless a check is running, and responds with the current step or
// the result.
func (p *preflights) serve(w http.ResponseWriter, r *http.Request) error {
	var q pgcluster.SurveyRequest
	if err := problem.Decode(w, r, maxBody, &q); err != nil {
		return err
	}
	switch {
	case q.To < 1 || q.To > 99:
		return invalid("to", fmt.Sprintf("must be a major version of PostgreSQL, such as 17, but is %d", q.To))
	case q.ID == "":
		return invalid("id", "is required; use any text that is unique to this preflight check")
	case p.s.Surveyor == nil:
		return &failover.RefusedError{Reason: "cannot run the preflight check: this node is a witness and has no PostgreSQL"}
	}
	job := p.findOrStartJob(r.Context(), q)
	if job.SurveyRequest == q {
		job.idle.Reset(preflightIdleTimeout)
	}
	select {
	case <-job.done:
	case <-r.Context().Done():
		return r.Context().Err()
	case <-time.After(preflightWait):
	}
	p.mu.Lock()
	response := pgcluster.SurveyAnswer{Step: job.step}
	p.mu.Unlock()
	switch {
	case job.SurveyRequest != q:
		response.Step = "waiting for another preflight check"
	case !job.isDone():
	case job.err != nil:
		return &failover.RefusedError{Reason: job.err.Error()}
	default:
		response = pgcluster.SurveyAnswer{Survey: &job.result}
	}
	return writeRedacted(w, http.StatusOK, response)
}

func (j *preflightJob) isDone() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// findOrStartJob returns the running job if there is one. Otherwise it returns the job for q, which it starts if
// necessary.
func (p *preflights) findOrStartJob(ctx context.Context, q pgcluster.SurveyRequest) *preflightJob {
	p.mu.Lock()
	defer p.mu.Unlock()
	if j := p.last; j != nil && (j.SurveyRequest == q || !j.isDone()) {
		return j
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	j := &preflightJob{SurveyRequest: q, idle: time.AfterFunc(preflightIdleTimeout, cancel), done: make(chan struct{})}
	p.last = j
	go func() {
		defer close(j.done)
		defer cancel()
		j.result, j.err = p.s.Surveyor.Survey(ctx, q, func(step string) {
			p.mu.Lock()
			defer p.mu.Unlock()
			j.step = step
		})
		j.result.Snags = addClusterProblems(ctx, p.s, j.result.Snags, q.To)
	}()
	return j
}

// addClusterProblems adds the blockers (pgcluster.Snag) that follow from the cluster state and this node's report. The
// argument to is the new major version. If xpd manages the backups, addClusterProblems also removes the warning about the
// operator's own WAL archive.
func addClusterProblems(ctx context.Context, s *server, blockers []pgcluster.Snag, to int) []pgcluster.Snag {
	st, _ := s.State()
	if st.Primary.Node == s.Self || st.Primary.Node == "" { // Only one node needs to report a cluster-wide refusal.
		if reason := persistentRefusal(ctx, s, to); reason != "" {
			blockers = append(blockers, pgcluster.Snag{Kind: pgcluster.SnagRefused, Detail: reason})
		}
	}
	if b := s.View().Reports[s.Self].Report.Backups; b != nil && st.Backups != nil && st.Backups.Plan != nil {
		blockers = slices.DeleteFunc(blockers, func(n pgcluster.Snag) bool { return n.Kind == pgcluster.SnagArchive }) // xpd manages archive_command itself.
		blockers = append(blockers, pgcluster.BackupToolSnags(b.Tool, to)...)
	}
	return blockers
}

// persistentRefusal returns the reason why an upgrade to the major version to could not start, or "". It retries this dry run
// briefly, to ignore transient causes such as a late report.
func persistentRefusal(ctx context.Context, s *server, to int) (reason string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) { // The variable reason holds the result, even after a timeout.
		st, _ := s.State()
		_, err := failover.BeginUpgrade(st, s.View(), s.Policy, to, 0, "")
		refusal, refused := errors.AsType[*failover.RefusedError](err)
		if reason = ""; refused {
			reason = refusal.Reason
		}
		return !refused, nil
	})
	return reason
}
