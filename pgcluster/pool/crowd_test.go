package pool_test

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// blockingProxy is a TCP proxy that can delay new connections. Existing connections are not affected.
type blockingProxy struct {
	net.Listener

	server   string
	blocked  sync.Mutex // locked while new connections must wait
	accepted atomic.Int64
}

func startBlockingProxy(t *testing.T, server string) *blockingProxy {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := &blockingProxy{Listener: l, server: server}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go g.forward(c)
		}
	}()
	return g
}

func (g *blockingProxy) forward(c net.Conn) {
	defer c.Close()
	g.accepted.Add(1)
	g.blocked.Lock()
	g.blocked.Unlock() //nolint:staticcheck // the lock only waits until the test unblocks the proxy
	up, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", g.server)
	if err != nil {
		return
	}
	go func() {
		defer up.Close()
		_, _ = io.Copy(up, c)
	}()
	_, _ = io.Copy(c, up)
}

// In a burst, callers use the existing sessions instead of each waiting for a new connection.
func TestDo_servesManyCallersWithExistingSessions(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	m := membersOf(c)[0]
	g := startBlockingProxy(t, m.PGAddr())
	const callers, poolSize = 100, 40 // The pool's limit is far above its minimum size.
	p := startPoolsWith(t, c, func(o *pool.Options) {
		o.MaxConns, o.MaxWaiting = poolSize, callers
		_, port, err := net.SplitHostPort(g.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		o.Members[0].Host = "127.0.0.1"
		if o.Members[0].PGPort, err = strconv.Atoi(port); err != nil {
			t.Fatal(err)
		}
	})
	g.blocked.Lock()
	before := g.accepted.Load()
	served := make(chan struct{}, callers)
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			err := p.Do(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "SELECT")
				return err
			})
			if err != nil {
				t.Errorf("Do() = %v", err)
			}
			served <- struct{}{}
		})
	}
	p.Retarget(openTarget(1, c, 0))
	const opening = 2 // a caller that opens a session has to wait for it
	for range callers - opening {
		<-served
	}
	// The count can exceed two if slow connection attempts were retried.
	if opened := g.accepted.Load() - before; opened >= poolSize-minConns {
		t.Errorf("%d sessions were opened at a time, which fills the pool", opened)
	}
	g.blocked.Unlock()
	all.Wait()
}
