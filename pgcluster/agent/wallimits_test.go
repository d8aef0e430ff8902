package agent

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestWALSettings(t *testing.T) {
	t.Parallel()
	disk := func(use string, gb uint64) pgcluster.Disk { return pgcluster.Disk{Use: use, Total: gb << 30} }
	for name, tt := range map[string]struct {
		disks                    []pgcluster.Disk
		slots, maxSize, keepSize string
	}{
		"unknown":                     {nil, "2048MB", "1024MB", "512MB"},
		"large":                       {[]pgcluster.Disk{disk("data", 100)}, "2048MB", "1024MB", "512MB"},
		"small":                       {[]pgcluster.Disk{disk("data", 4)}, "1170MB", "585MB", "292MB"},
		"tiny":                        {[]pgcluster.Disk{{Use: "data", Total: 256 << 20}}, "128MB", "128MB", "128MB"},
		"a small one for the WAL":     {[]pgcluster.Disk{disk("data", 100), disk("state", 1), disk("wal", 2)}, "936MB", "468MB", "234MB"},
		"the state is on a small one": {[]pgcluster.Disk{disk("data", 100), disk("state", 1)}, "2048MB", "1024MB", "512MB"},
	} {
		want := map[string]string{"max_slot_wal_keep_size": tt.slots, "max_wal_size": tt.maxSize, "wal_keep_size": tt.keepSize}
		if diff := cmp.Diff(want, walSettings(tt.disks)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestDiskTrend(t *testing.T) {
	t.Parallel()
	var tr diskTrend
	start := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		after time.Duration
		free  uint64
		want  time.Duration
	}{
		{0, 1000, 0},
		{5 * time.Minute, 500, 0}, // too little history for an estimate
		{10 * time.Minute, 900, 90 * time.Minute},
		{30 * time.Minute, 1000, 0},
		{60 * time.Minute, 1000, 0},
		{70 * time.Minute, 500, 40 * time.Minute}, // measured from the sample at 30 minutes
	} {
		if got := tr.fullIn(start.Add(tt.after), tt.free); got != tt.want {
			t.Errorf("after %s: full in %s, want %s", tt.after, got, tt.want)
		}
	}
}
