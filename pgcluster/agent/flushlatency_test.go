package agent

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestFlushLatency(t *testing.T) {
	t.Parallel()
	const probes = 200
	busy := func(i int) int { return 100 + i }
	for name, tt := range map[string]struct {
		primary, standby func(probe int) int
		want             time.Duration
	}{
		"it keeps up":         {busy, func(i int) int { return busy(i - 1) }, 0},
		"nothing is written":  {func(int) int { return 7 }, func(int) int { return 7 }, 0},
		"it is always late":   {busy, func(i int) int { return busy(i - 5) }, 4 * probeInterval},
		"it stops for a bit":  {busy, func(i int) int { return busy(min(i, probes-30)) }, 0},
		"it stops for longer": {busy, func(i int) int { return busy(min(i, probes-81)) }, 29 * probeInterval},
	} {
		var c flushLatency
		var senders []pgcluster.Sender
		for i := range probes {
			senders = []pgcluster.Sender{{Node: "n2", Streaming: true, Flushed: pgcluster.LSN(tt.standby(i))}}
			c.record(time.Unix(0, 0).Add(time.Duration(i)*probeInterval), pgcluster.LSN(tt.primary(i)), senders)
		}
		if senders[0].Slow != tt.want {
			t.Errorf("%s: %s, want %s", name, senders[0].Slow, tt.want)
		}
	}
}

// PostgreSQL keeps reporting the last lag while a WAL sender or a WAL receiver hangs.
func TestFlushLatency_lagGrowsDuringStall(t *testing.T) {
	t.Parallel()
	const reported = time.Millisecond
	var c flushLatency
	for _, step := range []struct {
		second           int64
		primary, standby pgcluster.LSN
		want             time.Duration
	}{
		{0, 10, 10, reported},
		{60, 10, 10, reported}, // The primary is idle.
		{61, 20, 10, reported},
		{62, 30, 10, time.Second},
		{121, 40, 10, time.Minute},
		{122, 50, 40, reported},
		{123, 60, 50, reported},
	} {
		senders := []pgcluster.Sender{{Node: pgcluster.OtherSite, Streaming: true, Flushed: step.standby, ReplayLag: reported}}
		if c.record(time.Unix(step.second, 0), step.primary, senders); senders[0].ReplayLag != step.want {
			t.Errorf("at second %d, the lag is %s, want %s", step.second, senders[0].ReplayLag, step.want)
		}
	}
}

func TestDiskBurst(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		free []uint64 // at each step
		want time.Duration
	}{
		"too early to tell": {[]uint64{1000, 900, 800}, 0},
		"steadily":          {[]uint64{1000, 1000, 900, 700, 600}, 2 * time.Minute},
		"one large file":    {[]uint64{9000, 8999, 600, 599}, 0},
		"it has stopped":    {[]uint64{1000, 900, 800, 700, 700}, 0},
		"next to full":      {[]uint64{301, 201, 101, 1}, time.Minute},
	} {
		var r diskBurst
		var got time.Duration
		for i, free := range tt.free {
			got = r.fullIn(time.Unix(0, 0).Add(time.Duration(i)*burstStep), free)
		}
		if got != tt.want {
			t.Errorf("%s: full in %s, want %s", name, got, tt.want)
		}
	}
}
