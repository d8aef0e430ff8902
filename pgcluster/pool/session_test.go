package pool

import (
	"context"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// After a slow write, pgx leaves a background reader on the socket. The liveness check must not wait for that reader,
// which never returns on an idle session.
func TestSession_deadDoesNotWaitForAReader(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	config, err := connConfig(pgcluster.Member{ID: "n1", Host: "127.0.0.1", PGPort: c.Ports()[0]}, Options{Database: "postgres", User: "postgres"})
	if err != nil {
		t.Fatal(err)
	}
	s, err := openSession(ctx, config, nil)
	if err != nil {
		t.Fatal(err)
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = s.socket.Read(make([]byte, 1024)) // The data is irrelevant.
	}()
	defer func() {
		s.closeSocket()
		<-read
		s.close()
	}()

	// No event signals that the reader has blocked, so repeat the check for a while.
	for began := time.Now(); time.Since(began) < 100*time.Millisecond; {
		answer := make(chan bool, 1)
		go func() { answer <- s.isDead() }()
		select {
		case dead := <-answer:
			if dead {
				t.Fatal("an idle session counts as dead")
			}
		case <-ctx.Done():
			t.Fatal("isDead() waits for the reader")
		}
	}
	c.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1", s.conn.PgConn().PID())
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !s.isDead() {
		select {
		case <-ctx.Done():
			t.Fatal("a terminated session counts as alive")
		case <-tick.C:
		}
	}
}
