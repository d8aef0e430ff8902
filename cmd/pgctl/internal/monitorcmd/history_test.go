package monitorcmd

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

func TestParseSince(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 21, 3, 14, 15, 926e6, time.UTC)
	for in, want := range map[string]time.Time{
		"":                     {},
		"2h":                   now.Add(-2 * time.Hour),
		"2026-11-21":           time.Date(2026, 11, 21, 0, 0, 0, 0, time.UTC),
		"2026-11-21T03:14:15Z": time.Date(2026, 11, 21, 3, 14, 15, 0, time.UTC),
		"2026-11-21 03:14:15Z": time.Date(2026, 11, 21, 3, 14, 15, 0, time.UTC),
	} {
		if got, err := parseSince(in, now); err != nil || !got.Equal(want) {
			t.Errorf("parseSince(%q) = %s, %v, want %s", in, got, err, want)
		}
	}
}

func TestLastEvents_negativeLimit(t *testing.T) {
	t.Parallel()
	if got := lastEvents(make([]failover.Event, 2), -1); len(got) != 0 {
		t.Errorf("lastEvents() = %v, want none", got)
	}
}
