package speed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Idle is the resource usage of a node that receives no requests.
type Idle struct {
	Node        pgcluster.NodeID `json:"node"`
	Primary     bool             `json:"primary"`
	XPD         float64          `json:"xpd_processors"`      // CPUs used by xpd, including the fence helper and the report engine
	Postgres    float64          `json:"postgres_processors"` // CPUs used by PostgreSQL, including xpd's queries
	Connections float64          `json:"new_connections_per_second"`
	Memory      int64            `json:"xpd_resident_bytes"`
}

// settleTime is how long nodes need to become idle after they start.
const settleTime = 5 * time.Second

// Idle measures the nodes while they receive no requests. It measures CPU time, which is largely independent of other
// load on the machine.
func (b *Bench) Idle(ctx context.Context) ([]Idle, error) {
	b.logf("Measuring the idle nodes …")
	primary, err := b.Cluster.Primary(ctx)
	if err != nil {
		return nil, err
	}
	members := b.Cluster.Members()
	conns := make([]*pgx.Conn, len(members))
	for i, m := range members {
		if conns[i], err = b.Cluster.Admin(ctx, m.ID); err != nil {
			return nil, err
		}
		defer conns[i].Close(context.WithoutCancel(ctx))
	}
	results := make([]Idle, len(members))
	// Read the counters twice. Subtracting the first reading (sign -1) from the second gives the usage during the measurement.
	for _, step := range []struct {
		wait time.Duration
		sign float64
	}{{min(settleTime, b.Each), -1}, {b.Each, 1}} {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(step.wait):
		}
		for i, m := range members {
			var sessions float64
			if err := conns[i].QueryRow(ctx, `SELECT sum(sessions) FROM pg_stat_database`).Scan(&sessions); err != nil {
				return nil, fmt.Errorf("count the sessions of %s: %w", m.ID, err)
			}
			u, n, share := b.readUsage(m.ID), &results[i], step.sign/b.Each.Seconds()
			n.Node, n.Primary, n.Memory = m.ID, m.ID == primary, u.memory
			n.XPD, n.Postgres, n.Connections = n.XPD+share*u.xpd, n.Postgres+share*u.postgres, n.Connections+share*sessions
		}
	}
	return results, nil
}

// floorRate is roughly the number of messages that an idle node sends and receives per second.
const floorRate = 25

// IdleFloor measures the cost of wakeups on this machine. It returns the fraction of a CPU that this process uses to
// send itself floorRate empty requests per second.
func (b *Bench) IdleFloor(ctx context.Context) (float64, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: requestTimeout}
	defer server.Close()
	go server.Serve(l) //nolint:errcheck // the client reports any failure
	c := newCaller("this process", []string{"http://" + l.Addr().String()}, nil, "", nil)
	defer c.close()
	var before, after unix.Rusage
	err = unix.Getrusage(unix.RUSAGE_SELF, &before)
	began := time.Now()
	err = errors.Join(err, poll.Until(ctx, time.Second/floorRate, func(ctx context.Context) (bool, error) {
		_, err := c.servers[0].send(ctx, request{path: "/"})
		return time.Since(began) >= b.Each/4, err
	}), unix.Getrusage(unix.RUSAGE_SELF, &after))
	spent := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	return float64(spent) / float64(time.Since(began)), err
}

// usage is the resource usage of a node's processes so far.
type usage struct {
	xpd, postgres float64 // CPU seconds
	memory        int64   // resident bytes of the daemon, without the fence helper and the report engine
}

// readUsage sums the usage of a node's processes, which it identifies by their working directory.
func (b *Bench) readUsage(node pgcluster.NodeID) (u usage) {
	dir := filepath.Join(b.Cluster.Dir(), string(node)) + "/"
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, p := range processes {
		cwd, _ := os.Readlink(p + "/cwd") // fails if the process has exited or belongs to another user
		if !strings.HasPrefix(cwd+"/", dir) {
			continue
		}
		stat, _ := os.ReadFile(p + "/stat") // can fail for the same reasons
		seconds, resident := parseStat(string(stat))
		switch {
		case strings.Contains(string(stat), " (postgres) "):
			u.postgres += seconds
		case strings.Contains(string(stat), " ("+engine.Program+") "):
			u.xpd += seconds
		default:
			u.xpd, u.memory = u.xpd+seconds, max(u.memory, resident)
		}
	}
	return u
}

// parseStat parses /proc/PID/stat. The CPU time includes exited children, such as the backends of short sessions.
func parseStat(stat string) (seconds float64, resident int64) {
	const firstTime, lastTime, pages, ticksPerSecond = 11, 14, 21, 100 // field indexes count from the field after the process name
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	if len(fields) <= pages {
		return 0, 0
	}
	for _, f := range fields[firstTime : lastTime+1] {
		ticks, _ := strconv.ParseFloat(f, 64) // the kernel writes only valid numbers
		seconds += ticks / ticksPerSecond
	}
	resident, _ = strconv.ParseInt(fields[pages], 10, 64)
	return seconds, resident * int64(os.Getpagesize())
}
