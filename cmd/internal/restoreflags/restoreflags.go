// Package restoreflags defines the flags that xpd restore and pgctl restore share.
package restoreflags

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// Flags select the recovery target, the backup repository and the PostgreSQL binaries.
type Flags struct {
	At         string `xor:"when" placeholder:"TIME" help:"Restore all commits up to this time, such as '2026-12-20 14:05:30Z'."`
	LSN        string `name:"lsn" xor:"when" placeholder:"LSN" help:"Stop just before this WAL position, such as 16/B374D848."`
	Point      string `name:"restore-point" xor:"when" placeholder:"NAME" help:"Stop at the newest restore point that pg_create_restore_point created with this name."`
	Latest     bool   `xor:"when" help:"Restore everything that the repository contains."`
	Repository int    `default:"1" placeholder:"N" help:"Number of the backup repository to read: 1 or 2."`
	Timeline   uint32 `placeholder:"N" help:"PostgreSQL timeline to follow (default: the cluster's timeline at the recovery target)."`
	PGBin      string `name:"pg-bin" placeholder:"DIR" help:"Directory of the PostgreSQL binaries (default: the backup's version)."`
	PGUser     string `name:"pg-user" default:"postgres" placeholder:"USER" help:"Run PostgreSQL as this user when this command runs as root."`
}

// maxPointName is PostgreSQL's limit on the name of a restore point, in bytes.
const maxPointName = 63

// Target returns the recovery target that the flags select. local is the user's time zone, for parsing --at.
func (f Flags) Target(local *time.Location) (t pgcluster.RestoreTarget, err error) {
	t.Timeline = pgcluster.Timeline(f.Timeline)
	switch {
	case f.Latest:
	case f.Point != "":
		if t.Name = f.Point; len(f.Point) > maxPointName {
			return t, fmt.Errorf("--restore-point %q: the name of a restore point has at most %d bytes", f.Point, maxPointName)
		}
	case f.LSN != "":
		if t.Before, err = pgcluster.ParseLSN(strings.TrimSpace(f.LSN)); err != nil {
			return t, fmt.Errorf("--lsn: %w", err)
		}
		if t.Before == 0 {
			return t, errors.New("--lsn: 0/0 is not a WAL position; to restore everything, use --latest")
		}
	case f.At == "":
		return t, errors.New("no restore target: use --at '2026-12-20 14:05:30Z', --lsn, --restore-point or --latest")
	default:
		if t.At, err = pgcluster.ParseMoment(strings.TrimSpace(f.At), local); err != nil {
			return t, fmt.Errorf("--at: %w", err)
		}
	}
	return t, nil
}

// Rescue returns a restore that runs on this host and needs no running cluster. The restore reports its progress to w.
func (f Flags) Rescue(plan pgcluster.BackupPlan, k credentials.File, t pgcluster.RestoreTarget, w io.Writer) backup.Rescue {
	return backup.Rescue{Plan: plan, Keys: k, Repository: f.Repository, Target: t, OSUser: f.PGUser, BinDir: f.PGBin, Progress: NewProgress(w)}
}

// NewProgress returns a function that prints each new step to w, and prints a long step again every few seconds. A step
// has the form "name" or "name: detail".
func NewProgress(w io.Writer) func(step string) {
	began, lastPhase, lastPrinted := time.Now(), "", time.Time{}
	return func(step string) {
		if phase, _, _ := strings.Cut(step, ": "); phase != lastPhase || time.Since(lastPrinted) > 5*time.Second {
			lastPhase, lastPrinted = phase, time.Now()
			fmt.Fprintf(w, "%6.0f s  %s\n", time.Since(began).Seconds(), step)
		}
	}
}
