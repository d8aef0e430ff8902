package speed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
)

// killPrimary kills the primary's xpd and PostgreSQL early in the run, and restarts that node after the run.
func (e *edgeBench) killPrimary(ctx context.Context, done <-chan struct{}) (string, error) {
	c := e.Cluster
	writable := func(s failover.Status) bool { return s.Primary != "" && s.Level != failover.LevelNoWrites }
	before, err := c.WaitStatus(ctx, "the cluster accepts writes", writable)
	if err != nil {
		return "", err
	}
	select {
	case <-time.After(e.Each / 5):
	case <-ctx.Done():
		return "", ctx.Err()
	}
	killed := time.Now()
	if err := c.KillNode(ctx, before.Primary); err != nil {
		return "", err
	}
	if _, err := c.WaitStatus(ctx, "a new primary accepts writes", func(s failover.Status) bool { return s.Epoch > before.Epoch && writable(s) }); err != nil {
		return "", err
	}
	note := fmt.Sprintf("failover in %.1f s", time.Since(killed).Seconds())
	<-done
	if err := errors.Join(c.StartNode(before.Primary), e.pinCPUs()); err != nil {
		return "", err
	}
	return note, c.WaitReady(ctx)
}

// importEvents runs xpd import on an endless stream of events, until the run ends.
func (e *edgeBench) importEvents(ctx context.Context, done <-chan struct{}) (string, error) {
	c := e.Cluster
	before, err := e.countEvents(ctx)
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, e.program, "import", "events", "-", "--unit-column=user", "--type-column=event", "--occurred-at-column=time",
		"--server="+strings.Join(c.URLs(), ","), "--ca="+c.CAFile(), "--token-file="+c.TokenFile(access.RoleIngest))
	var output strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.Dir(), &output, &output
	cmd.Stdin = io.MultiReader(strings.NewReader("user,event,time\n"), &endlessEvents{at: time.Now().UTC().Format(time.RFC3339Nano)})
	if err := cmd.Start(); err != nil {
		return "", err
	}
	pinErr := e.pinCPUs() // The import counts as part of the cluster, because of its working directory.
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // The import is expected to be killed. Its output describes any other end.
	}()
	select {
	case <-exited:
		return "", fmt.Errorf("the import ended before the run: %s", &output)
	case <-done:
	}
	_ = cmd.Process.Kill() // It fails only if the process has just exited.
	<-exited
	after, err := e.countEvents(ctx)
	return fmt.Sprintf("%d events imported", after-before), errors.Join(err, pinErr)
}

func (e *edgeBench) countEvents(ctx context.Context) (n int64, _ error) {
	primary, err := e.Cluster.Primary(ctx)
	if err != nil {
		return 0, err
	}
	conn, err := e.Cluster.Admin(ctx, primary)
	if err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, `SELECT count(*) FROM event`).Scan(&n)
	return n, errors.Join(err, conn.Close(ctx))
}

// endlessEvents generates CSV rows, each with an event of another user.
type endlessEvents struct {
	at      string
	rows    int
	pending []byte
}

// Read implements io.Reader.
func (g *endlessEvents) Read(p []byte) (int, error) {
	for ; len(g.pending) < len(p); g.rows++ {
		g.pending = fmt.Appendf(g.pending, "import-%s-%d,imported,%s\n", g.at, g.rows, g.at)
	}
	n := copy(p, g.pending)
	g.pending = append(g.pending[:0], g.pending[n:]...)
	return n, nil
}
