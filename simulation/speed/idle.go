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

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Idle is what a node takes that nobody asks anything.
type Idle struct {
	Node        pgcluster.NodeID `json:"node"`
	Primary     bool             `json:"primary"`
	XPD         float64          `json:"xpd_processors"`      // with its fence
	Postgres    float64          `json:"postgres_processors"` // with what xpd asks of it
	Connections float64          `json:"new_connections_per_second"`
	Memory      int64            `json:"xpd_resident_bytes"`
}

// settle is how long nodes take to come to rest after their start.
const settle = 5 * time.Second

// Idle asks nothing for a while. It counts the time that processors have spent, which depends
// little on what else the machine does.
func (b *Bench) Idle(ctx context.Context) ([]Idle, error) {
	b.say("Leaving the nodes alone …")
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
	all := make([]Idle, len(members))
	for _, step := range []struct {
		wait time.Duration
		sign float64
	}{{min(settle, b.Each), -1}, {b.Each, 1}} {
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
			u, n, share := b.useOf(m.ID), &all[i], step.sign/b.Each.Seconds()
			n.Node, n.Primary, n.Memory = m.ID, m.ID == primary, u.memory
			n.XPD, n.Postgres, n.Connections = n.XPD+share*u.xpd, n.Postgres+share*u.postgres, n.Connections+share*sessions
		}
	}
	return all, nil
}

// floorRate is about how many messages an idle node sends and gets in a second.
const floorRate = 25

// IdleFloor returns how much of a processor this process takes to answer itself so many empty
// requests, for each of which it wakes once: what waking costs on this machine.
func (b *Bench) IdleFloor(ctx context.Context) (float64, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: patience}
	defer server.Close()
	go server.Serve(l) //nolint:errcheck // the caller notices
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

// use is what the processes of a node have taken so far.
type use struct {
	xpd, postgres float64 // seconds of a processor
	memory        int64   // resident bytes of the larger xpd, which is not the fence
}

// useOf goes by the folders that processes work in.
func (b *Bench) useOf(node pgcluster.NodeID) (u use) {
	folder := filepath.Join(b.Cluster.Dir(), string(node)) + "/"
	processes, _ := filepath.Glob("/proc/[0-9]*") // a good pattern
	for _, p := range processes {
		cwd, _ := os.Readlink(p + "/cwd") // it has ended, or is somebody else's
		if !strings.HasPrefix(cwd+"/", folder) {
			continue
		}
		stat, _ := os.ReadFile(p + "/stat") // likewise
		seconds, resident := parseStat(string(stat))
		if strings.Contains(string(stat), " (postgres) ") {
			u.postgres += seconds
		} else {
			u.xpd, u.memory = u.xpd+seconds, max(u.memory, resident)
		}
	}
	return u
}

// parseStat reads /proc/PID/stat. The time includes that of children who have ended, such as
// short sessions.
func parseStat(stat string) (seconds float64, resident int64) {
	const firstTime, lastTime, pages, ticksPerSecond = 11, 14, 21, 100 // fields after the name
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
	if len(fields) <= pages {
		return 0, 0
	}
	for _, f := range fields[firstTime : lastTime+1] {
		ticks, _ := strconv.ParseFloat(f, 64) // the kernel writes numbers
		seconds += ticks / ticksPerSecond
	}
	resident, _ = strconv.ParseInt(fields[pages], 10, 64)
	return seconds, resident * int64(os.Getpagesize())
}
