package httpapi

import (
	"context"
	"crypto/x509"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

//go:embed backups_openapi.json
var backupOpenAPI []byte

// BackupOpenAPI describes the routes of BackupRoutes.
func BackupOpenAPI() json.RawMessage { return backupOpenAPI }

// Repositories is this node's way to the backups.
type Repositories interface {
	List(ctx context.Context, repository int) (pgcluster.Catalog, error)
	Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error)
	// Answer runs pgBackRest for that of a standby, until in ends.
	Answer(ctx context.Context, process, run string, in io.Reader, out io.Writer) error
}

// repositoryTimeout is for what asks one.
const repositoryTimeout = 30 * time.Second

type backupRoutes struct {
	s    *server
	here Repositories // nil on a witness
}

// BackupRoutes returns a function that adds the routes of backups to a router.
func BackupRoutes(o Options, here Repositories) func(chi.Router) {
	b := backupRoutes{newServer(o), here}
	s := b.s
	return func(r chi.Router) {
		r.With(s.Guard.Nodes).Post("/v1/node/backup", s.handle(b.answer))
		r = r.With(problem.Limit(maxBody), s.Guard.Require(access.RoleDBA))
		r.Get("/v1/cluster/backups/list", s.handle(b.list))
		r.Post("/v1/cluster/backups/preview", s.handle(b.preview))
		r = r.With(bounded)
		r.Get("/v1/cluster/backups", s.handle(func(w http.ResponseWriter, _ *http.Request) error {
			st, _ := s.State()
			return writeForPeople(w, http.StatusOK, failover.DescribeBackups(st, s.View()))
		}))
		r.Put("/v1/cluster/backups", s.handle(changes(s, b.set)))
		r.Delete("/v1/cluster/backups", s.handle(changes(s, b.end)))
		r.Post("/v1/cluster/backups/job", s.handle(changes(s, b.begin)))
		r.Delete("/v1/cluster/backups/job", s.handle(changes(s, b.cancel)))
		r.Post("/v1/cluster/backups/kit", s.handle(changes(s, b.kit)))
	}
}

// change answers with how backups stand afterwards.
func (b backupRoutes) change(ctx context.Context, e failover.AuditEntry, f rule) (int, any, error) {
	if err := checkReason(e.Reason); err != nil {
		return 0, nil, err
	}
	st, err := b.s.decide(ctx, e, f)
	out := failover.DescribeBackups(st, b.s.View())
	out.Runs = nil // what a leader answers is passed on only up to a size
	return http.StatusOK, out, err
}

type backupPlanJSON struct {
	Plan   pgcluster.BackupPlan `json:"plan"`
	Reason string               `json:"reason"`
}

const maxCA = 8 << 10

func (b backupRoutes) set(a asked[backupPlanJSON]) (int, any, error) {
	for _, r := range a.in.Plan.Repositories {
		if r.CA != "" && (len(r.CA) > maxCA || strings.Contains(r.CA, "PRIVATE KEY") || !x509.NewCertPool().AppendCertsFromPEM([]byte(r.CA))) {
			return 0, nil, invalid("plan", fmt.Sprintf("want a CA as up to %d kB of certificates in PEM, without a key", maxCA>>10))
		}
	}
	return b.change(a.Context(), a.entry(fmt.Sprint("backups to ", a.in.Plan.Repositories), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.ProposeBackups(st, v, b.s.Policy, a.in.Plan, a.why(a.in.Reason))
	})
}

func (b backupRoutes) end(a asked[reasonJSON]) (int, any, error) {
	return b.change(a.Context(), a.entry("end of backups", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.EndBackups(st, v, b.s.Policy, a.why(a.in.Reason))
	})
}

type jobJSON struct {
	Kind       pgcluster.JobKind       `json:"kind"`
	Repository int                     `json:"repository"` // 0 is the first
	Target     pgcluster.RestoreTarget `json:"target"`
	Primary    pgcluster.NodeID        `json:"primary"` // a restore names it, to show which cluster is meant
	Reason     string                  `json:"reason"`
}

func (b backupRoutes) begin(a asked[jobJSON]) (int, any, error) {
	job := pgcluster.BackupJob{Kind: a.in.Kind, Repository: max(1, a.in.Repository), Reason: a.why(a.in.Reason)}
	action := "backup job " + string(job.Kind)
	if job.Kind == pgcluster.JobRestore {
		job.Target, action = a.in.Target, "restore to "+a.in.Target.String()
	}
	return b.change(a.Context(), a.entry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if job.Kind == pgcluster.JobRestore && a.in.Primary != st.Primary.Node {
			return st, &failover.RefusedError{Reason: fmt.Sprintf("a restore names the primary, and %q is not it", a.in.Primary)}
		}
		return failover.BeginBackupJob(st, v, b.s.Policy, job)
	})
}

func (b backupRoutes) cancel(a asked[reasonJSON]) (int, any, error) {
	return b.change(a.Context(), a.entry("cancel the backup job", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.CancelBackupJob(st, v, b.s.Policy, a.why(a.in.Reason))
	})
}

type kitJSON struct {
	Digest string `json:"digest"`
}

func (b backupRoutes) kit(a asked[kitJSON]) (int, any, error) {
	return b.change(a.Context(), a.entry("backup kit taken", ""), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.NoteKit(st, v, b.s.Policy, a.in.Digest)
	})
}

// agreed returns the backups, if there are any and this node can ask for them.
func (b backupRoutes) agreed() (*failover.Backups, error) {
	st, _ := b.s.State()
	switch {
	case st.Backups == nil || st.Backups.Plan == nil:
		return nil, &failover.RefusedError{Reason: failover.NoBackups}
	case b.here == nil:
		return nil, kindUnavailable.problem("a witness reaches no repository: ask another node")
	}
	return st.Backups, nil
}

func (b backupRoutes) list(w http.ResponseWriter, r *http.Request) error {
	agreed, err := b.agreed()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), repositoryTimeout)
	defer cancel()
	var out struct {
		Repositories []pgcluster.Holdings `json:"repositories"`
	}
	for i, where := range agreed.Plan.Repositories {
		c, err := b.here.List(ctx, i+1)
		h := pgcluster.Holdings{Repository: where.String(), Backups: append(pgcluster.Catalog{}, c...), Windows: append([]pgcluster.Window{}, c.Windows(pgcluster.GapsOf(where, agreed.Gaps))...)}
		if err != nil {
			h.Error = fmt.Sprintf("on %s: %v", b.s.Self, err)
		}
		out.Repositories = append(out.Repositories, h)
	}
	return problem.WriteJSON(w, http.StatusOK, out)
}

func (b backupRoutes) preview(w http.ResponseWriter, r *http.Request) error {
	var in jobJSON
	if err := problem.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	if _, err := b.agreed(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), repositoryTimeout)
	defer cancel()
	out, err := b.here.Preview(ctx, max(1, in.Repository), in.Target)
	if err != nil {
		return &failover.RefusedError{Reason: err.Error()}
	}
	return problem.WriteJSON(w, http.StatusOK, out)
}

// answer passes bytes both ways for as long as a backup takes.
func (b backupRoutes) answer(w http.ResponseWriter, r *http.Request) error {
	if _, err := b.agreed(); err != nil {
		return err
	}
	return bothWays(b.s, w, r, func(in io.Reader, out io.Writer) error {
		return b.here.Answer(r.Context(), r.URL.Query().Get("process"), r.URL.Query().Get("run"), in, out)
	})
}

// bothWays gives talk the request and the answer as streams, for as long as it takes.
func bothWays(s *server, w http.ResponseWriter, r *http.Request, talk func(in io.Reader, out io.Writer) error) error {
	c := http.NewResponseController(w)
	for _, err := range []error{c.EnableFullDuplex(), c.SetReadDeadline(time.Time{}), c.SetWriteDeadline(time.Time{})} {
		if err != nil {
			return fmt.Errorf("hold the connection: %w", err)
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Connection", "close")
	if err := talk(r.Body, flushing{w, c}); err != nil && r.Context().Err() == nil {
		s.Logger.WarnContext(r.Context(), "another node was not served to the end", "route", r.URL.Path, "error", err)
	}
	_ = c.SetReadDeadline(time.Now()) // nobody reads the rest
	return nil
}

type flushing struct {
	w io.Writer
	c *http.ResponseController
}

func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.c.Flush()
}
