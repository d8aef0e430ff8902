package pgcluster

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// BackupPlan sets the repositories, the schedule and the retention of a cluster's backups.
type BackupPlan struct {
	Repositories []Repository `json:"repositories"`          // One or two repositories. Each receives all backups and all WAL.
	Unencrypted  bool         `json:"unencrypted,omitempty"` // If false, backups are encrypted with the passphrase from the hosts' credentials file.

	FullEvery time.Duration `json:"full_every_ns"` // The interval between full backups.
	Every     time.Duration `json:"every_ns"`      // The interval between incremental backups.
	TestEvery time.Duration `json:"test_every_ns"` // The interval between restore tests. The value 0 disables the tests.
	At        time.Duration `json:"at_ns"`         // The offset from Sunday 00:00 UTC at which all three intervals start.
	KeepDays  int           `json:"keep_days"`     // The retention period for point-in-time recovery.

	// The limit for WAL that is queued for a repository. The default is a fifth of the disk.
	MaxWaiting uint64 `json:"max_waiting_bytes,omitempty"`
}

const day = 24 * time.Hour

// UsualBackupPlan returns the default plan, which has no repositories.
func UsualBackupPlan() BackupPlan {
	return BackupPlan{FullEvery: 7 * day, Every: 6 * time.Hour, TestEvery: 7 * day, At: 2 * time.Hour, KeepDays: 30}
}

// minWALQueueBytes is the lowest limit for queued WAL: two WAL segments of the largest size in common use.
const minWALQueueBytes = 128 << 20

// Check returns an error if the plan is invalid.
func (p BackupPlan) Check() error {
	for _, r := range p.Repositories {
		if err := r.check(); err != nil {
			return err
		}
	}
	switch n := len(p.Repositories); {
	case n < 1 || n > MaxRepositories:
		return fmt.Errorf("the plan has %d repositories: specify one or two", n)
	case n == 2 && p.Repositories[0].SamePlace(p.Repositories[1]):
		return errors.New("both repositories have the same location: specify two different locations")
	case p.Every < time.Minute || p.FullEvery < time.Minute || p.FullEvery > 366*day:
		return errors.New("backup intervals must be at least one minute, and the interval between full backups must be at most one year")
	case p.TestEvery != 0 && p.TestEvery < time.Minute:
		return errors.New("the interval between restore tests must be at least one minute, or 0 to disable the tests")
	case p.At < 0 || p.At >= 7*day:
		return errors.New("the schedule's offset from Sunday 00:00 UTC must be at least 0 and less than one week")
	case p.KeepDays < 1 || p.KeepDays > 3660:
		return fmt.Errorf("the backup retention period must be 1 to 3660 days, not %d", p.KeepDays)
	case p.MaxWaiting != 0 && p.MaxWaiting < minWALQueueBytes:
		return fmt.Errorf("the limit for queued WAL must be at least %d MB", minWALQueueBytes>>20)
	}
	return nil
}

// Keys returns the names of the credentials that each host needs for this plan.
func (p BackupPlan) Keys() []string {
	var names []string
	if !p.Unencrypted {
		names = append(names, Passphrase)
	}
	for _, r := range p.Repositories {
		if r.Bucket != "" && r.Key != InstanceRole {
			names = append(names, r.Key+".id", r.Key+".secret")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// LastTurn returns the latest scheduled time, up to now, of a job that runs at the given interval.
func (p BackupPlan) LastTurn(interval time.Duration, now time.Time) time.Time {
	first := time.Date(1969, time.December, 28, 0, 0, 0, 0, time.UTC).Add(p.At) // a Sunday
	return first.Add(now.Sub(first).Truncate(interval))
}

// Bound returns the limit in bytes for queued WAL on disk d, where waiting bytes are already queued. The limit is
// MaxWaiting, or a fifth of the disk by default, and at most half of the space available to the queue. It changes in
// steps of 64 MiB, because each change rewrites configuration files.
func (p BackupPlan) Bound(d Disk, waiting uint64) uint64 {
	limit := p.MaxWaiting
	if limit == 0 {
		limit = d.Total / 5
	}
	const step = minWALQueueBytes / 2
	return max(minWALQueueBytes, min(limit, (d.Free+waiting)/2)/step*step)
}
