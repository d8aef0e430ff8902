package diskguard_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/diskguard"
)

// newReport returns the report of a node with a large data disk, on which the limit is 256 MB.
func newReport(id pgcluster.NodeID, freeMB uint64) pgcluster.Report {
	return pgcluster.Report{Node: id, SyncNames: `ANY 1 (n2, n3)`, Disks: []pgcluster.Disk{
		{Use: "data", Free: freeMB << 20, Total: 100 << 30}, {Use: "state", Total: 1 << 30},
	}}
}

func TestGuard_Update(t *testing.T) {
	t.Parallel()
	const off, readOnly, locked = diskguard.Off, diskguard.ReadOnly, diskguard.Locked
	type step struct {
		n1, n2, n3 uint64 // free MB; n1 is the primary
		want       diskguard.Level
	}
	for name, steps := range map[string][]step{
		"all disks fill, and data is dropped":    {{257, 257, 257, off}, {250, 260, 260, readOnly}, {319, 330, 330, readOnly}, {320, 330, 330, off}, {260, 260, 260, off}},
		"a standby has not replayed the drop":    {{250, 250, 250, readOnly}, {9000, 250, 250, readOnly}, {9000, 9000, 250, off}},
		"a standby reaches the limit first":      {{400, 250, 400, readOnly}},
		"one standby is full for its own reason": {{9000, 0, 9000, off}},
		"both standbys have smaller disks":       {{9000, 250, 250, readOnly}, {8880, 130, 130, readOnly}, {8870, 120, 120, locked}},
		"clients override the read-only default": {{250, 300, 300, readOnly}, {126, 180, 180, readOnly}, {125, 180, 180, locked}, {300, 400, 400, locked}, {900, 900, 900, off}},
		"standbys fill while they catch up":      {{250, 250, 250, readOnly}, {250, 60, 60, readOnly}},
		"another program fills the disk at once": {{9000, 9000, 9000, off}, {0, 9000, 9000, readOnly}, {64, 9000, 9000, readOnly}, {32, 9000, 9000, locked}},
	} {
		var g diskguard.Guard
		for _, s := range steps {
			// n4 is full, but is not in the sync set.
			if got := g.Update(newReport("n1", s.n1), []pgcluster.Report{newReport("n2", s.n2), newReport("n3", s.n3), newReport("n4", 0)}, false); got.Level != s.want {
				t.Errorf("%s: at %+v, the verdict is %+v", name, s, got)
			}
		}
	}
}

func TestGuard_Rebase(t *testing.T) {
	t.Parallel()
	var g diskguard.Guard
	g.Update(newReport("n1", 250), nil, false)
	g.Rebase()
	if got := g.Update(newReport("n1", 100), nil, false); got.Level != diskguard.ReadOnly {
		t.Errorf("growth from terminated transactions led to %+v", got)
	}
}

// Refusal.Disk starts a switchover, which helps only if the primary's own disk is the cause.
func TestGuard_Update_namesTheCause(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		n1, n2 uint64
		want   pgcluster.Refusal
	}{
		{200, 9000, pgcluster.Refusal{Guarded: true, Disk: true, Error: "disk space is low, so xpd keeps the databases read-only until n1 has 320 MB free for data"}},
		{200, 900, pgcluster.Refusal{Guarded: true, Error: "disk space is low, so xpd keeps the databases read-only until n1 has 320 MB free for data"}},
		{9000, 200, pgcluster.Refusal{Guarded: true, Error: "disk space is low, so xpd keeps the databases read-only until n2 has 320 MB free for data"}},
	} {
		if got := new(diskguard.Guard).Update(newReport("n1", tt.n1), []pgcluster.Report{newReport("n2", tt.n2)}, false); got.Refusal != tt.want {
			t.Errorf("got %+v, want %+v", got.Refusal, tt.want)
		}
	}
}

func TestGuard_Update_optionalStandbys(t *testing.T) {
	t.Parallel()
	if got := new(diskguard.Guard).Update(newReport("n1", 9000), []pgcluster.Report{newReport("n2", 0), newReport("n3", 0)}, true); got.Level != diskguard.Off {
		t.Errorf("standbys that commits do not need led to %+v", got)
	}
}

func TestInterval(t *testing.T) {
	t.Parallel()
	for freeMB, want := range map[uint64]time.Duration{0: 100 * time.Millisecond, 256 + 1024: time.Second, 50_000: 2 * time.Second} {
		if got := diskguard.Interval(newReport("n1", freeMB).Disks, 2*time.Second); got != want {
			t.Errorf("with %d MB free, the interval is %v, want %v", freeMB, got, want)
		}
	}
}
