package httpapi

import (
	"context"
	"errors"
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
// surveyIdleTimeout.
const (
	surveyWait        = time.Second
	surveyIdleTimeout = 10 * time.Second
)

type surveys struct {
	s *server

	mu   sync.Mutex
	last *surveyJob
}

type surveyJob struct {
	pgcluster.SurveyRequest

	idle *time.Timer
	done chan struct{}

	step   string // Guarded by surveys.mu.
	survey pgcluster.Survey
	err    error
}

func (all *surveys) serve(w http.ResponseWriter, r *http.Request) error {
	var q pgcluster.SurveyRequest
	if err := problem.Decode(w, r, maxBody, &q); err != nil {
		return err
	}
	switch {
	case q.To < 1 || q.To > 99:
		return invalid("to", "want a major version of PostgreSQL, such as 17")
	case q.ID == "":
		return invalid("id", "want any text that is new for each survey")
	case all.s.Surveyor == nil:
		return &failover.RefusedError{Reason: "a witness has no PostgreSQL"}
	}
	job := all.findOrStartJob(r.Context(), q)
	if job.SurveyRequest == q {
		job.idle.Reset(surveyIdleTimeout)
	}
	select {
	case <-job.done:
	case <-r.Context().Done():
		return r.Context().Err()
	case <-time.After(surveyWait):
	}
	all.mu.Lock()
	answer := pgcluster.SurveyAnswer{Step: job.step}
	all.mu.Unlock()
	switch {
	case job.SurveyRequest != q:
		answer.Step = "waiting for another survey"
	case !job.isDone():
	case job.err != nil:
		return &failover.RefusedError{Reason: job.err.Error()}
	default:
		answer = pgcluster.SurveyAnswer{Survey: &job.survey}
	}
	return writeRedacted(w, http.StatusOK, answer)
}

func (j *surveyJob) isDone() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// findOrStartJob returns the running job if there is one. Otherwise it returns the job for q, which it starts if
// necessary.
func (all *surveys) findOrStartJob(ctx context.Context, q pgcluster.SurveyRequest) *surveyJob {
	all.mu.Lock()
	defer all.mu.Unlock()
	if j := all.last; j != nil && (j.SurveyRequest == q || !j.isDone()) {
		return j
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	j := &surveyJob{SurveyRequest: q, idle: time.AfterFunc(surveyIdleTimeout, cancel), done: make(chan struct{})}
	all.last = j
	go func() {
		defer close(j.done)
		defer cancel()
		j.survey, j.err = all.s.Surveyor.Survey(ctx, q, func(step string) {
			all.mu.Lock()
			defer all.mu.Unlock()
			j.step = step
		})
		j.survey.Snags = addClusterProblems(ctx, all.s, j.survey.Snags, q.To)
	}()
	return j
}

// addClusterProblems adds the preflight problems that follow from the cluster state and this node's report.
func addClusterProblems(ctx context.Context, s *server, snags []pgcluster.Snag, to int) []pgcluster.Snag {
	st, _ := s.State()
	if st.Primary.Node == s.Self || st.Primary.Node == "" { // Only one node needs to report a cluster-wide refusal.
		if why := persistentRefusal(ctx, s, to); why != "" {
			snags = append(snags, pgcluster.Snag{Kind: pgcluster.SnagRefused, Detail: why})
		}
	}
	if b := s.View().Reports[s.Self].Report.Backups; b != nil && st.Backups != nil && st.Backups.Plan != nil {
		snags = slices.DeleteFunc(snags, func(n pgcluster.Snag) bool { return n.Kind == pgcluster.SnagArchive }) // xpd manages archive_command itself.
		snags = append(snags, pgcluster.BackupToolSnags(b.Tool, to)...)
	}
	return snags
}

// persistentRefusal returns the reason why an upgrade could not start, or "". It retries briefly, to ignore transient
// causes such as a late report.
func persistentRefusal(ctx context.Context, s *server, to int) (why string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) { // The variable why holds the result, even after a timeout.
		st, _ := s.State()
		_, err := failover.BeginUpgrade(st, s.View(), s.Policy, to, 0, "")
		refusal, refused := errors.AsType[*failover.RefusedError](err)
		if why = ""; refused {
			why = refusal.Reason
		}
		return !refused, nil
	})
	return why
}
