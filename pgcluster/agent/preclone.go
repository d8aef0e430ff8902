package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/preclone"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// codePrecloneFails means that a node cannot clone the server that is to be adopted.
const codePrecloneFails finding.Code = "XPD-D068"

// precloner keeps a copy of the server that is to be adopted (Options.AdoptFrom), until the node accepts its first order.
type precloner struct {
	copy      *preclone.Copy // belongs to run until stopped is closed, and then to the reconcile loop
	enabled   bool
	publisher *publisher
	log       *slog.Logger

	systemID atomic.Pointer[string] // the copy's system identifier; set before Report.Cloning is cleared
	stopped  chan struct{}
}

func (p *components) makePrecloner(o Options) *precloner {
	source, _ := preclone.ParseSource(o.AdoptFrom) // validate has checked a value that is set
	workDir := filepath.Join(p.paths.pg, "pre")    // as short as "run", because it holds a socket
	pc := &precloner{
		enabled:   o.AdoptFrom != "" && !p.data.Exists() && !hasAcceptedOrder(p.publisher.Report()),
		publisher: p.publisher, log: o.Logger, stopped: make(chan struct{}),
	}
	pc.copy = &preclone.Copy{
		Source: source, Password: o.AdoptPassword, Data: p.data, BinDir: o.BinDir, WorkDir: workDir,
		Standby:      postmaster.New(preclone.StandbyOptions(p.paths.postmasterLocation(o, p.owner.Credential), p.data, workDir), o.Logger),
		CheckVersion: p.joiner.requireMajor, RunTool: p.tools.runTool, OnProgress: pc.setStep,
	}
	if pc.enabled {
		pc.setStep("connecting")
	}
	return pc
}

func hasAcceptedOrder(r pgcluster.Report) bool { return r.Pledged != pgcluster.Stamp{} }

func (pc *precloner) setStep(step string) {
	pc.publisher.publish(func(r *pgcluster.Report) { r.Cloning = step })
}

// precloneFailed starts Report.Cloning after a failed attempt.
const precloneFailed = "the last attempt failed: "

// describeCopy presents the copy to the controller as a standby that waits for adoption. The controller then never creates an empty
// cluster, and compares the copy's system identifier with the primary's. Withholding that identifier delays the adoption.
func (pc *precloner) describeCopy(r pgcluster.Report) pgcluster.Report {
	if !pc.enabled || hasAcceptedOrder(r) {
		return r
	}
	r.Role, r.Process = pgcluster.RoleStandby, pgcluster.ProcessForeign
	if id := pc.systemID.Load(); id != nil && r.Cloning == "" {
		r.SystemID = *id
	}
	if cause, failed := strings.CutPrefix(r.Cloning, precloneFailed); failed {
		finding.AddToReport(&r, []finding.Finding{{
			Code: codePrecloneFails, Severity: finding.SeverityWarning, Problem: "cannot clone the server that is to be adopted: " + cause,
			Do: "check --adopt-from, adopt.password in the credentials file, and the server's pg_hba.conf; xpd retries automatically",
		}})
	}
	return r
}

// run keeps the copy current until the first order arrives or ctx ends, and then stops the copy's standby.
func (pc *precloner) run(ctx context.Context) {
	defer close(pc.stopped)
	if !pc.enabled {
		return
	}
	syncCtx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		pc.syncRepeatedly(syncCtx)
	}()
	err := pc.publisher.await(ctx, func(r pgcluster.Report) (bool, error) { return hasAcceptedOrder(r), nil })
	cancel()
	<-done
	if err == nil {
		pc.setStep("")
	}
	if err := pc.copy.Stop(context.WithoutCancel(ctx)); err != nil {
		pc.log.WarnContext(ctx, "cannot stop PostgreSQL on the copy of the existing server", "error", err)
	}
}

func (pc *precloner) syncRepeatedly(ctx context.Context) {
	lastError := ""
	for {
		began, pause := time.Now(), reviewInterval
		id, err := pc.copy.Sync(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			text := strings.Join(strings.Fields(err.Error()), " ")
			if text != lastError {
				pc.log.WarnContext(ctx, "cannot clone the server that is to be adopted, will retry", "error", text)
			}
			lastError = text
			pc.setStep(precloneFailed + text)
			pause += min(4*time.Since(began), expensiveBackoff) // A long attempt has put load on a server that is in use.
		case id != "":
			pc.systemID.Store(&id)
			pc.setStep("")
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// completePreclone turns the copy from before the adoption into an ordinary clone of the upstream, and returns the clone's path. It
// returns "" if the node has no usable copy.
func (j *joiner) completePreclone(ctx context.Context, o pgcluster.Order) (string, error) {
	select {
	case <-j.precloner.stopped:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	existing, path := j.precloner.copy, preclone.Path(j.data)
	if !existing.Exists() {
		return "", nil
	}
	control, err := wal.ReadControl(ctx, j.owner, j.binDir(), path)
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if err != nil || control.SystemID != o.SystemID || j.data.Exists() {
		return "", existing.Discard(ctx)
	}
	return path, errors.Join(existing.Stop(ctx), j.fetchEnvironment(ctx, o.Upstream),
		j.dialer.withMember(ctx, o.Upstream, func(ctx context.Context, conn *pgx.Conn) error {
			return pgconf.FetchInheritedFiles(ctx, conn, j.owner, path)
		}))
}

// validateAdoptFrom checks the options for cloning before an adoption.
func (o Options) validateAdoptFrom() error {
	if o.AdoptFrom == "" {
		return nil
	}
	if _, err := preclone.ParseSource(o.AdoptFrom); err != nil {
		return fmt.Errorf("--adopt-from: %w", err)
	}
	if o.AdoptPassword == nil {
		return errors.New("agent: Options.AdoptFrom requires Options.AdoptPassword")
	}
	return nil
}
