package agent

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestWALSettings(t *testing.T) {
	t.Parallel()
	disk := func(use string, gb uint64) pgcluster.Disk {
		return pgcluster.Disk{Use: use, Total: gb << 30, Free: gb << 29}
	}
	for name, tt := range map[string]struct {
		disks                    []pgcluster.Disk
		slots, maxSize, keepSize string
	}{
		"unknown":                     {nil, "2048MB", "1024MB", "512MB"},
		"medium":                      {[]pgcluster.Disk{disk("data", 40)}, "2048MB", "1024MB", "512MB"},
		"large":                       {[]pgcluster.Disk{disk("data", 100)}, "5120MB", "2048MB", "512MB"},
		"very large":                  {[]pgcluster.Disk{disk("data", 1000)}, "51200MB", "8192MB", "512MB"},
		"large, but nearly full":      {[]pgcluster.Disk{{Use: "data", Total: 1000 << 30, Free: 99 << 30}}, "2048MB", "1024MB", "512MB"},
		"a large one for the WAL":     {[]pgcluster.Disk{disk("data", 1000), disk("wal", 50)}, "20480MB", "5120MB", "512MB"},
		"small":                       {[]pgcluster.Disk{disk("data", 4)}, "1170MB", "585MB", "292MB"},
		"tiny":                        {[]pgcluster.Disk{{Use: "data", Total: 256 << 20}}, "128MB", "128MB", "128MB"},
		"a small one for the WAL":     {[]pgcluster.Disk{disk("data", 100), disk("state", 1), disk("wal", 2)}, "936MB", "468MB", "234MB"},
		"the state is on a small one": {[]pgcluster.Disk{disk("data", 40), disk("state", 1)}, "2048MB", "1024MB", "512MB"},
	} {
		want := map[string]string{"max_slot_wal_keep_size": tt.slots, "max_wal_size": tt.maxSize, "wal_keep_size": tt.keepSize}
		if diff := cmp.Diff(want, walSettings(tt.disks)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// On a disk of any size from 1 GB, the limits leave the promised share free.
func TestWALSettings_fitTheirDisk(t *testing.T) {
	t.Parallel()
	for mb := uint64(1 << 10); mb < 100<<20; mb += mb / 7 {
		for isDedicated, percent := range map[bool]uint64{false: 50, true: 80} {
			if b := pgcluster.FitWAL(mb<<20, isDedicated); b.Slot+b.Checkpoint*3/2 > mb*percent/100 {
				t.Errorf("the limits %+v exceed %d %% of a disk of %d MB", b, percent, mb)
			}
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
