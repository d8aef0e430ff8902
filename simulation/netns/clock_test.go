package netns_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/netns"
)

// clockSource is a preload library that adds the microseconds in /etc/xpd-clock to a program's wall clock.
const clockSource = `
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long offset(void) {
	static __thread int depth;
	char text[32] = {0};
	if (depth) return 0;
	depth = 1;
	int fd = open("/etc/xpd-clock", O_RDONLY | O_CLOEXEC);
	if (fd >= 0) {
		if (read(fd, text, sizeof text - 1) < 0) text[0] = 0;
		close(fd);
	}
	depth = 0;
	return atol(text);
}

int clock_gettime(clockid_t id, struct timespec *ts) {
	int failed = syscall(SYS_clock_gettime, id, ts);
	if (!failed && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) {
		long us = offset();
		ts->tv_sec += us / 1000000;
		ts->tv_nsec += us % 1000000 * 1000;
		if (ts->tv_nsec < 0) ts->tv_nsec += 1000000000, ts->tv_sec--;
		if (ts->tv_nsec >= 1000000000) ts->tv_nsec -= 1000000000, ts->tv_sec++;
	}
	return failed;
}

int gettimeofday(struct timeval *restrict tv, void *restrict tz) {
	struct timespec ts;
	(void)tz;
	clock_gettime(CLOCK_REALTIME, &ts);
	tv->tv_sec = ts.tv_sec, tv->tv_usec = ts.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *t) {
	struct timespec ts;
	clock_gettime(CLOCK_REALTIME, &ts);
	if (t) *t = ts.tv_sec;
	return ts.tv_sec;
}
`

// clocks gives each host's PostgreSQL its own wall clock. xpd is linked statically, so it ignores the library and keeps
// the machine's wall clock. xpd's decisions use only the monotonic clock, which a clock step does not change.
type clocks struct {
	library string
	etc     map[pgcluster.NodeID]string // each host's own copy of /etc
}

func newClocks(ctx context.Context, dir string) (*clocks, error) {
	c := &clocks{library: filepath.Join(dir, "clock.so"), etc: map[pgcluster.NodeID]string{}}
	source := filepath.Join(dir, "clock.c")
	if err := os.WriteFile(source, []byte(clockSource), 0o644); err != nil {
		return nil, err
	}
	if out, err := exec.CommandContext(ctx, "gcc", "-O1", "-shared", "-fPIC", "-o", c.library, source).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the clock: %w: %s", err, out)
	}
	return c, nil
}

// buildCommand returns the command prefix that runs a program on h with the host's clock. The program gets a private
// copy of /etc, whose ld.so.preload names the library.
func (c *clocks) buildCommand(ctx context.Context, dir string, h netns.Host) ([]string, error) {
	etc := filepath.Join(dir, "etc-"+string(h.ID))
	if out, err := exec.CommandContext(ctx, "cp", "-a", "/etc", etc).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy /etc: %w: %s", err, out)
	}
	c.etc[h.ID] = etc
	if err := os.WriteFile(filepath.Join(etc, "ld.so.preload"), []byte(c.library+"\n"), 0o644); err != nil {
		return nil, err
	}
	if err := c.setOffset(h.ID, 0); err != nil {
		return nil, err
	}
	return append(h.Command(), "unshare", "--mount", "--propagation", "private", "--",
		"/bin/sh", "-c", `mount --bind "$0" /etc && exec "$@"`, etc), nil
}

// setOffset makes a host's clock differ from the machine's clock by offset.
func (c *clocks) setOffset(id pgcluster.NodeID, offset time.Duration) error {
	path := filepath.Join(c.etc[id], "xpd-clock")
	if err := os.WriteFile(path+".new", []byte(strconv.FormatInt(offset.Microseconds(), 10)), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// A clock step must cause neither a failover nor the loss of an acknowledged write. PostgreSQL measures
// wal_sender_timeout with the wall clock, so a forward step ends the walsenders. The standbys then reconnect.
func TestF32_clocksStep(t *testing.T) { //nolint:paralleltest // see above
	skipUnlessSlow(t)
	if _, err := exec.LookPath("gcc"); err != nil {
		t.Skip("F32: a clock to load into PostgreSQL needs gcc: run make deps")
	}
	if err := shared.close(); err != nil { // one cluster at a time
		t.Fatal(err)
	}
	b := &bed{ownClocks: true}
	t.Cleanup(b.remove)
	report := b.runUnderLoad(t, faulttest.Rules{}, func(ctx context.Context, r faultRun) error {
		primary, standbys, err := r.Roles(ctx)
		if err != nil {
			return err
		}
		for _, step := range []struct {
			name  string
			host  pgcluster.NodeID
			steps []time.Duration
		}{
			{"F32 clock of the primary an hour ahead, and back", primary, []time.Duration{time.Hour, 0}},
			{"F32 clock of the primary an hour behind, and back", primary, []time.Duration{-time.Hour, 0}},
			{"F32 clock of a standby an hour ahead, behind, and back", standbys[0], []time.Duration{time.Hour, -time.Hour, 0}},
		} {
			err := r.Disturb(ctx, step.name, func(ctx context.Context) error {
				return r.checkNoFailover(ctx, func() error {
					for _, offset := range step.steps {
						if err := b.stepClock(ctx, r, step.host, offset); err != nil {
							return err
						}
					}
					return nil
				})
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	faulttest.ExpectMove(t, report, false)
}

// stepClock sets a host's clock, checks that its PostgreSQL uses the new time, and checks that writes continue.
func (b *bed) stepClock(ctx context.Context, r faultRun, host pgcluster.NodeID, offset time.Duration) error {
	if err := b.clocks.setOffset(host, offset); err != nil {
		return err
	}
	conn, err := r.Cluster.Admin(ctx, host)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var now time.Time
	if err := conn.QueryRow(ctx, "SELECT clock_timestamp()").Scan(&now); err != nil {
		return err
	}
	if off := time.Until(now) - offset; off.Abs() > time.Minute {
		return fmt.Errorf("the clock of %s has an offset of %s, want %s", host, time.Until(now), offset)
	}
	r.Say("the clock of %s differs by %s", host, offset)
	if err := r.Hold(ctx, observationPeriod); err != nil {
		return err
	}
	return r.AwaitEnrolment(ctx, time.Now())
}
