package agent

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

const (
	codeFilesReplaced finding.Code = "XPD-D073" // Installed files differ from the files that the running server uses.
	codeNoBinaryCopy  finding.Code = "XPD-D074" // The server has no complete private copy of its installation.
)

const (
	// binaryCopyDir is the subdirectory of the node's directory that the server runs from. Ansible knows this name too.
	binaryCopyDir = "running-postgresql"
	// installedLibDirSQL is the installed library directory, which the next start would use, as opposed to its copy.
	installedLibDirSQL = `(SELECT regexp_replace(setting, '^.*/` + binaryCopyDir + `/', '/') FROM pg_config WHERE name = 'PKGLIBDIR')`

	// copyInterval is the time between two updates of the copy if the kernel reports no change. A new server also runs
	// for this long before it gets the JIT bitcode, which would otherwise triple the cost of the copy at each start.
	copyInterval   = time.Minute
	prepareTimeout = 30 * time.Second
)

func (p paths) binaryCopy() string { return filepath.Join(filepath.Dir(p.pg), binaryCopyDir) }

// binaryCopy isolates the server from package upgrades, by running it from a private copy of the installation.
type binaryCopy struct {
	files      installed.Copy
	postmaster *postmaster.Postmaster
	publisher  *publisher
	log        *slog.Logger

	failure atomic.Pointer[error] // the result of the last prepare; nil before the first
}

// prepare returns the directory from which to start the server. If the copy fails, as on a full disk, the server must
// still start, so prepare returns binDir. A new order does not cancel the copy, because the start continues too.
func (b *binaryCopy) prepare(ctx context.Context, binDir string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), prepareTimeout)
	defer cancel()
	dir, err := b.files.Prepare(ctx, binDir)
	if b.failure.Store(&err); err != nil {
		b.log.WarnContext(ctx, "cannot copy the PostgreSQL binaries, so a package upgrade can break the running server", "error", err)
	}
	return dir
}

// run adds newly installed extensions to the running server's copy and reports problems, until ctx ends.
func (b *binaryCopy) run(ctx context.Context) {
	var (
		watcher   installed.Watcher
		server    *postmaster.Server
		seen, due time.Time // when the server was first seen, and when to update its copy again
	)
	defer watcher.Close()
	for changed := false; ctx.Err() == nil; changed = watcher.Wait(ctx, time.Second) {
		if s := b.postmaster.Server(); s != server {
			server, seen, due = s, time.Now(), time.Time{}
			b.publish(nil)
		}
		if server == nil || server.Foreign || !changed && time.Now().Before(due) {
			continue
		}
		command, err := server.CommandLine()
		if err != nil || command[0] == "" {
			continue // The server has just started or exited.
		}
		if !b.files.Contains(command[0]) {
			b.publish(b.describeMissingCopy())
			due = time.Now().Add(copyInterval)
			continue
		}
		d, err := b.files.Update(ctx, command[0], time.Since(seen) >= copyInterval)
		b.publish(b.describeDifference(d, err))
		// Check again soon after a change, because a file may have appeared before its directory was watched, and because
		// the report may not show a new minor version yet.
		if watched := watcher.Watch(d.Dirs); watched && err == nil && !changed && !due.IsZero() && len(d.Replaced) == 0 {
			due = time.Now().Add(copyInterval)
		} else {
			due = time.Now().Add(maintenanceInterval)
		}
	}
}

func (b *binaryCopy) describeMissingCopy() []finding.Finding {
	f := finding.Finding{
		Code: codeNoBinaryCopy, Severity: finding.SeverityNotice,
		Problem: "PostgreSQL runs directly from its installed files, so a package upgrade can make new sessions fail",
		Do:      "run pgctl restart --all before the next package upgrade; xpd then runs PostgreSQL from a private copy",
	}
	if err := b.failure.Load(); err != nil && *err != nil {
		f.Severity, f.Problem = finding.SeverityWarning, fmt.Sprintf("%s; xpd could not copy the files: %.300v", f.Problem, *err)
		f.Do = "make sure that " + b.files.Root + " has free space and is not on a noexec mount, and restart the node with pgctl restart"
	}
	return []finding.Finding{f}
}

// describeDifference returns the findings for the results of Copy.Update.
func (b *binaryCopy) describeDifference(d installed.Difference, err error) []finding.Finding {
	if err != nil {
		return finding.WarnAbout([]string{fmt.Sprintf("%.300v", err)}, codeNoBinaryCopy, "cannot update the copy of PostgreSQL's files, so newly installed extensions may not load",
			"free disk space for "+b.files.Root+"; if files were deleted there, restart the node with pgctl restart")
	}
	if b.publisher.Report().Outdated() {
		return nil // XPD-D038 already asks for a restart.
	}
	names := make([]string, len(d.Replaced))
	for i, path := range d.Replaced {
		names[i] = filepath.Base(path)
	}
	return finding.WarnAbout(names, codeFilesReplaced, "PostgreSQL still uses the earlier version of these installed files",
		"once the new version is installed on every host, run pgctl restart --all, and then ALTER EXTENSION … UPDATE")
}

// publish replaces this component's findings in the node's report.
func (b *binaryCopy) publish(findings []finding.Finding) {
	b.publisher.publishFindings(findings, codeFilesReplaced, codeNoBinaryCopy)
}
