package fence

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// fixture is a helper without real processes. It simulates a primary whose xpd is dead, with a fake clock and a regular
// file as the watchdog device.
type fixture struct {
	*helper

	now      time.Duration
	running  bool  // whether PostgreSQL is running
	attempts int   // the number of attempts to stop PostgreSQL
	stopErr  error // the result of each attempt
	device   string
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	b := &fixture{now: time.Minute, running: true, device: filepath.Join(t.TempDir(), "watchdog")}
	if err := os.WriteFile(b.device, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	b.helper = &helper{
		o:    Options{Now: func() time.Duration { return b.now }, Logger: logger},
		beat: Beat{Primary: true, Fenced: true, Until: b.now}, lastBeatAt: b.now, awakeSince: b.now, lastStepAt: b.now,
		watchdog:  watchdog{path: b.device, logger: logger},
		isRunning: func(string) bool { return b.running },
		shutDown: func(string) error {
			b.attempts++
			b.now += fastStopTimeout + immediateStopTimeout + killTimeout
			b.running = b.stopErr != nil
			return b.stopErr
		},
	}
	return b
}

// tickUntilAttempts advances the clock until the helper has made the given number of attempts to stop PostgreSQL.
func (b *fixture) tickUntilAttempts(t *testing.T, attempts int) {
	t.Helper()
	for range 100 {
		if b.attempts >= attempts {
			return
		}
		b.now += tick
		b.step(t.Context())
	}
	t.Fatalf("%d attempts to stop PostgreSQL, want %d", b.attempts, attempts)
}

// countKeepalives returns the number of writes to the watchdog device.
func (b *fixture) countKeepalives(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile(b.device)
	if err != nil {
		t.Fatal(err)
	}
	return len(text)
}

// If PostgreSQL survives SIGKILL, the helper stops feeding the watchdog, so that the watchdog resets the host. Further
// attempts to stop PostgreSQL must not feed the watchdog.
func TestHelper_starvesTheWatchdogOfAStuckServer(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.stopErr = errors.New("it survives SIGKILL")
	b.tickUntilAttempts(t, 1)
	fed := b.countKeepalives(t)
	if fed == 0 || b.watchdog.f == nil {
		t.Fatal("the watchdog is not armed")
	}
	b.tickUntilAttempts(t, 6)
	if got := b.countKeepalives(t); got != fed || b.watchdog.f == nil {
		t.Errorf("the watchdog was fed %d times after the first try failed", got-fed)
	}

	b.stopErr = nil
	b.tickUntilAttempts(t, 7)
	if b.stopFailed || b.watchdog.f != nil {
		t.Error("the watchdog is not disarmed though PostgreSQL is closed")
	}

	// xpd resumes its heartbeats, and PostgreSQL runs as the primary again.
	b.running, b.beat.Until, b.stopped = true, b.now+time.Hour, false
	b.step(t.Context())
	if b.watchdog.f == nil {
		t.Error("the watchdog is not armed for the next primary")
	}
}

// If a stuck server exits between two attempts, the helper disarms the watchdog.
func TestHelper_disarmsOnceAStuckServerDies(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.stopErr = errors.New("it survives SIGKILL")
	b.tickUntilAttempts(t, 2)
	b.running = false
	for range 20 {
		b.now += tick
		b.step(t.Context())
	}
	if b.watchdog.f != nil {
		t.Error("the watchdog resets a host without PostgreSQL")
	}
}
