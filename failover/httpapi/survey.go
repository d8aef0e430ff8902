package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

//go:embed survey_openapi.json
var surveyOpenAPI []byte

// SurveyOpenAPI describes the route of SurveyRoutes.
func SurveyOpenAPI() json.RawMessage { return surveyOpenAPI }

// Surveyor finds out what an upgrade would meet on this node. It says what it is at.
type Surveyor interface {
	Survey(ctx context.Context, q pgcluster.SurveyRequest, step func(string)) (pgcluster.Survey, error)
}

// A survey may take longer than any request. It is ended once nobody asks for it any more.
const (
	surveyWait      = time.Second
	surveyForgotten = 10 * time.Second
)

type surveys struct {
	s    *server
	here Surveyor // nil on a witness

	mu   sync.Mutex
	last *surveyJob
}

type surveyJob struct {
	pgcluster.SurveyRequest

	idle *time.Timer
	done chan struct{}

	step   string // under surveys.mu
	survey pgcluster.Survey
	err    error
}

// SurveyRoutes returns a function that adds the route of pgctl upgrade --dry-run to a router.
// agent is asked if it is a Surveyor.
func SurveyRoutes(o Options, agent any) func(chi.Router) {
	all := &surveys{s: newServer(o)}
	all.here, _ = agent.(Surveyor)
	return func(r chi.Router) {
		r.With(problem.Limit(maxBody), o.Guard.Require(access.RoleDBA)).Post("/v1/node-survey", all.s.handle(all.answer))
	}
}

func (all *surveys) answer(w http.ResponseWriter, r *http.Request) error {
	var q pgcluster.SurveyRequest
	if err := problem.Decode(w, r, maxBody, &q); err != nil {
		return err
	}
	switch {
	case q.To < 1 || q.To > 99:
		return invalid("to", "want a major version of PostgreSQL, such as 17")
	case q.ID == "":
		return invalid("id", "want any text that is new for each survey")
	case all.here == nil:
		return &failover.RefusedError{Reason: "a witness has no PostgreSQL"}
	}
	job := all.job(r.Context(), q)
	if job.SurveyRequest == q {
		job.idle.Reset(surveyForgotten)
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
	case !job.ended():
	case job.err != nil:
		return &failover.RefusedError{Reason: job.err.Error()}
	default:
		answer = pgcluster.SurveyAnswer{Survey: &job.survey}
	}
	return writeForPeople(w, http.StatusOK, answer)
}

func (j *surveyJob) ended() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// job returns the one that is under way, or else that for q.
func (all *surveys) job(ctx context.Context, q pgcluster.SurveyRequest) *surveyJob {
	all.mu.Lock()
	defer all.mu.Unlock()
	if j := all.last; j != nil && (j.SurveyRequest == q || !j.ended()) {
		return j
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	j := &surveyJob{SurveyRequest: q, idle: time.AfterFunc(surveyForgotten, cancel), done: make(chan struct{})}
	all.last = j
	go func() {
		defer close(j.done)
		defer cancel()
		j.survey, j.err = all.here.Survey(ctx, q, func(step string) {
			all.mu.Lock()
			defer all.mu.Unlock()
			j.step = step
		})
		j.survey.Snags = withClusterSnags(ctx, all.s, j.survey.Snags, q.To)
	}()
	return j
}

// withClusterSnags adds those that this node knows of from the agreed state and its own report.
func withClusterSnags(ctx context.Context, s *server, snags []pgcluster.Snag, to int) []pgcluster.Snag {
	st, _ := s.State()
	if st.Primary.Node == s.Self || st.Primary.Node == "" { // one node says it for all
		if why := lastingRefusal(ctx, s, to); why != "" {
			snags = append(snags, pgcluster.Snag{Kind: pgcluster.SnagRefused, Detail: why})
		}
	}
	if b := s.View().Reports[s.Self].Report.Backups; b != nil && st.Backups != nil && st.Backups.Plan != nil {
		snags = slices.DeleteFunc(snags, func(n pgcluster.Snag) bool { return n.Kind == pgcluster.SnagArchive }) // the command is xpd's
		snags = append(snags, pgcluster.BackupToolSnags(b.Tool, to)...)
	}
	return snags
}

// lastingRefusal says why an upgrade could not begin, unless that passes at once, as when a report is late.
func lastingRefusal(ctx context.Context, s *server, to int) (why string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = poll.Until(ctx, 100*time.Millisecond, func(context.Context) (bool, error) { // why tells how it ended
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
