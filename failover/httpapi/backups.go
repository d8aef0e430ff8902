package httpapi

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Repositories gives this node access to the backup repositories, which are numbered from 1.
type Repositories interface {
	// List returns the backups in a repository.
	List(ctx context.Context, repository int) (pgcluster.Catalog, error)
	// Preview returns which backup a restore to t would use and which data the restore would discard.
	Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error)
	// Answer runs the remote pgBackRest process for a standby's pgBackRest, until in ends. The arguments process and
	// run identify the calling process and its pgBackRest run.
	Answer(ctx context.Context, process, run string, in io.Reader, out io.Writer) error
}

// repositoryTimeout limits requests that access a repository.
const repositoryTimeout = 30 * time.Second

// backups serves the routes of backups.
type backups struct{ s *server }

func (b backups) status(*http.Request) (failover.BackupStatus, error) {
	st, _ := b.s.State()
	return failover.DescribeBackups(st, b.s.View()), nil
}

// change commits the state transition f with the audit entry e, and returns the resulting backup status.
func (b backups) change(ctx context.Context, e failover.AuditEntry, f rule) (failover.BackupStatus, error) {
	if err := checkReason(e.Reason); err != nil {
		return failover.BackupStatus{}, err
	}
	st, err := b.s.commitChange(ctx, e, f)
	out := failover.DescribeBackups(st, b.s.View())
	out.Runs = nil // Omit the history of earlier jobs, because a forwarded response has a size limit.
	return out, err
}

const maxCA = 8 << 10 // The maximum size of a repository's CA certificates, in bytes.

func (b backups) proposePlan(a changeRequest[wire.BackupPlanRequest]) (failover.BackupStatus, error) {
	for _, r := range a.in.Plan.Repositories {
		if r.CA != "" && (len(r.CA) > maxCA || strings.Contains(r.CA, "PRIVATE KEY") || !x509.NewCertPool().AppendCertsFromPEM([]byte(r.CA))) {
			return failover.BackupStatus{}, invalid("plan",
				fmt.Sprintf("the CA of a repository must be at most %d kB of PEM certificates, without a private key", maxCA>>10))
		}
	}
	return b.change(a.Context(), a.auditEntry(fmt.Sprint("backups to ", a.in.Plan.Repositories), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.ProposeBackups(st, v, b.s.Policy, a.in.Plan, a.historyReason(a.in.Reason))
	})
}

func (b backups) disable(a changeRequest[wire.ReasonRequest]) (failover.BackupStatus, error) {
	return b.change(a.Context(), a.auditEntry("end of backups", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.EndBackups(st, v, b.s.Policy, a.historyReason(a.in.Reason))
	})
}

func (b backups) startJob(a changeRequest[wire.BackupJobRequest]) (failover.BackupStatus, error) {
	job := pgcluster.BackupJob{Kind: a.in.Kind, Repository: max(1, a.in.Repository), Reason: a.historyReason(a.in.Reason)}
	action := "backup job " + string(job.Kind)
	if job.Kind == pgcluster.JobRestore {
		job.Target, action = a.in.Target, "restore to "+a.in.Target.String()
	}
	return b.change(a.Context(), a.auditEntry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if job.Kind == pgcluster.JobRestore && a.in.Primary != st.Primary.Node {
			return st, &failover.RefusedError{Reason: fmt.Sprintf("a restore must name the current primary as confirmation, but %q is not the primary", a.in.Primary)}
		}
		return failover.BeginBackupJob(st, v, b.s.Policy, job)
	})
}

func (b backups) cancelJob(a changeRequest[wire.ReasonRequest]) (failover.BackupStatus, error) {
	return b.change(a.Context(), a.auditEntry("cancel the backup job", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.CancelBackupJob(st, v, b.s.Policy, a.historyReason(a.in.Reason))
	})
}

// recordBundleExport records that an operator has exported the recovery bundle, which the API calls a kit.
func (b backups) recordBundleExport(a changeRequest[wire.KitRequest]) (failover.BackupStatus, error) {
	return b.change(a.Context(), a.auditEntry("backup kit taken", ""), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.NoteKit(st, v, b.s.Policy, a.in.Digest)
	})
}

// requireBackups returns the backup state. It fails if backups are disabled or this node has no access to the
// repositories.
func (b backups) requireBackups() (*failover.Backups, error) {
	st, _ := b.s.State()
	switch {
	case st.Backups == nil || st.Backups.Plan == nil:
		return nil, &failover.RefusedError{Reason: failover.NoBackups}
	case b.s.Repositories == nil:
		return nil, kindUnavailable.problem("this node is a witness and has no access to the backup repositories; send the request to another node")
	}
	return st.Backups, nil
}

func (b backups) list(r *route.Request) (wire.BackupList, error) {
	state, err := b.requireBackups()
	if err != nil {
		return wire.BackupList{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), repositoryTimeout)
	defer cancel()
	out := wire.BackupList{Repositories: make([]pgcluster.Holdings, len(state.Plan.Repositories))}
	var wg sync.WaitGroup // List in parallel, so that a repository that hangs does not use up the other repository's time.
	for i, repo := range state.Plan.Repositories {
		wg.Go(func() {
			c, err := b.s.Repositories.List(ctx, i+1)
			h := pgcluster.Holdings{
				Repository: repo.String(), Backups: append(pgcluster.Catalog{}, c...),
				Windows: append([]pgcluster.Window{}, c.Windows(pgcluster.GapsOf(repo, state.Gaps))...),
			}
			if err == nil {
				err = b.endStalledWindow(ctx, i+1, h.Windows)
			}
			if err != nil {
				h.Error = fmt.Sprintf("on %s: %v", b.s.Self, err)
			}
			out.Repositories[i] = h
		})
	}
	wg.Wait()
	return out, nil
}

// archiveReader is the optional part of Repositories that reads the archived WAL.
type archiveReader interface {
	LastRestorable(ctx context.Context, repository int) (time.Time, error)
}

// endStalledWindow ends the last of the restorable periods at the last archived commit, unless new WAL still reaches the repository.
func (b backups) endStalledWindow(ctx context.Context, repository int, windows []pgcluster.Window) error {
	st, _ := b.s.State()
	reader, ok := b.s.Repositories.(archiveReader)
	if !ok || len(windows) == 0 {
		return nil
	}
	last := &windows[len(windows)-1]
	if !last.To.IsZero() || failover.IsArchiving(st, b.s.View(), repository) {
		return nil
	}
	end, err := reader.LastRestorable(ctx, repository)
	if last.To = end.UTC(); end.Before(last.From) {
		last.To = last.From
	}
	return err
}

func (b backups) preview(r *route.Request, in wire.BackupJobRequest) (pgcluster.RestorePreview, error) {
	if _, err := b.requireBackups(); err != nil {
		return pgcluster.RestorePreview{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), repositoryTimeout)
	defer cancel()
	out, err := b.s.Repositories.Preview(ctx, max(1, in.Repository), in.Target)
	if err != nil {
		return pgcluster.RestorePreview{}, &failover.RefusedError{Reason: err.Error()}
	}
	return out, nil
}

// servePeer connects a standby's pgBackRest to the local pgBackRest for the duration of a backup.
func (b backups) servePeer(w http.ResponseWriter, r *http.Request) error {
	if _, err := b.requireBackups(); err != nil {
		return err
	}
	return serveDuplex(b.s, w, r, func(in io.Reader, out io.Writer) error {
		return b.s.Repositories.Answer(r.Context(), r.URL.Query().Get("process"), r.URL.Query().Get("run"), in, out)
	})
}

// serveDuplex calls serve with the request and response bodies as a full-duplex stream without deadlines. An error from serve
// is logged and not returned, because the response may already have begun.
func serveDuplex(s *server, w http.ResponseWriter, r *http.Request, serve func(in io.Reader, out io.Writer) error) error {
	c := http.NewResponseController(w)
	for _, err := range []error{c.EnableFullDuplex(), c.SetReadDeadline(time.Time{}), c.SetWriteDeadline(time.Time{})} {
		if err != nil {
			return fmt.Errorf("cannot set up a full-duplex stream without deadlines: %w", err)
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Connection", "close")
	if err := serve(r.Body, flushWriter{w, c}); err != nil && r.Context().Err() == nil {
		s.Logger.WarnContext(r.Context(), "stream to another node failed", "route", r.URL.Path, "error", err)
	}
	_ = c.SetReadDeadline(time.Now()) // Abandon the rest of the request body.
	return nil
}

// flushWriter flushes the response after every write.
type flushWriter struct {
	w io.Writer
	c *http.ResponseController
}

func (f flushWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.c.Flush()
}
