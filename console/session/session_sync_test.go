package session_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/pgcluster"
)

// cluster simulates the nodes n1 and n2 in one process.
type cluster struct {
	t      *testing.T
	dir    string
	secret string
	up     sync.Map // the reachable stores, by node
}

func runInCluster(t *testing.T, test func(*cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(&cluster{t: t, dir: t.TempDir(), secret: "one"}) })
}

func (c *cluster) startNode(id pgcluster.NodeID) (s *session.Store, stop func()) {
	c.t.Helper()
	ctx, cancel := context.WithCancel(c.t.Context())
	other := map[pgcluster.NodeID]pgcluster.NodeID{"n1": "n2", "n2": "n1"}[id]
	s, err := session.Open(ctx, session.Options{
		Secret: pgcluster.Secret(c.secret), File: filepath.Join(c.dir, string(id)), Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Peers: func() []pgcluster.Member { return []pgcluster.Member{{ID: other}} }, Exchange: c.exchange,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.up.Store(id, s)
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Run(ctx) })
	stop = func() { c.up.Delete(id); cancel(); wg.Wait() }
	c.t.Cleanup(stop)
	return s, stop
}

func (c *cluster) exchange(ctx context.Context, peer pgcluster.Member, body []byte) ([]byte, error) {
	time.Sleep(time.Millisecond)
	s, ok := c.up.Load(peer.ID)
	if !ok {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	w := httptest.NewRecorder()
	s.(*session.Store).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, session.Path, bytes.NewReader(body)))
	return w.Body.Bytes(), nil
}

func (c *cluster) wantToken(when string, s *session.Store, cookie, token string) {
	c.t.Helper()
	if got := s.Token(c.t.Context(), cookie); got != token {
		c.t.Errorf("%s the session has the token %q, want %q", when, got, token)
	}
}

func TestStore_endsOneSessionEverywhere(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, stop1 := c.startNode("n1")
		n2, stop2 := c.startNode("n2")
		laptop := n1.Begin("ann")
		c.wantToken("on another node", n2, laptop, "ann")
		phone := n1.Begin("ann")
		n1.End(c.t.Context(), laptop)
		c.wantToken("after the sign-out", n2, laptop, "")
		stop1()
		stop2()
		n2, _ = c.startNode("n2")
		c.wantToken("after a restart without peers", n2, laptop, "")
		c.wantToken("in another browser", n2, phone, "ann")
	})
}

func TestStore_catchesUp(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, _ := c.startNode("n1")
		ann, bob := n1.Begin("ann"), n1.Begin("bob")
		n1.End(c.t.Context(), ann)
		if err := os.WriteFile(filepath.Join(c.dir, "n2"), []byte("{damaged"), 0o600); err != nil {
			c.t.Fatal(err)
		}
		n2, _ := c.startNode("n2")
		c.wantToken("on a node that was down", n2, ann, "")
		c.up.Clear()
		n1.End(c.t.Context(), bob)
		c.wantToken("on a node that is cut off", n2, bob, "bob")
		c.up.Store(pgcluster.NodeID("n1"), n1)
		time.Sleep(3 * time.Second)
		c.wantToken("after the node reconnects", n2, bob, "")
	})
}

func TestStore_refusesForgedAndExpired(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, stop1 := c.startNode("n1")
		ann := n1.Begin("ann")
		for _, forged := range []string{"", "ann", "!", ann[:len(ann)-4], strings.ToUpper(ann)} {
			c.wantToken("forged,", n1, forged, "")
		}
		c.secret = "two"
		n2, stop2 := c.startNode("n2")
		c.wantToken("with another secret", n2, ann, "")
		stop1()
		stop2()
		time.Sleep(session.Lifetime - time.Minute)
		c.wantToken("shortly before its expiry", n1, ann, "ann")
		time.Sleep(time.Minute)
		c.wantToken("at its expiry", n1, ann, "")
	})
}

func TestStore_isBoundedAndRevivesNothing(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, stop := c.startNode("n1")
		checkFileSize := func(bytes int) {
			if text, err := os.ReadFile(filepath.Join(c.dir, "n1")); err != nil || len(text) > bytes {
				c.t.Errorf("the file has %d bytes, %v, want at most %d", len(text), err, bytes)
			}
		}
		ann := n1.Begin("ann")
		var ended []string
		for i := range 100 {
			ended = append(ended, n1.Begin("bob"))
			n1.End(c.t.Context(), ended[i])
		}
		for _, cookie := range ended {
			c.wantToken("after many sign-outs", n1, cookie, "")
		}
		c.wantToken("for another user", n1, ann, "ann")
		c.wantToken("after another sign-in", n1, n1.Begin("bob"), "bob")
		checkFileSize(1400)
		stop()
		time.Sleep(session.Lifetime)
		n1.End(c.t.Context(), n1.Begin("ann"))
		checkFileSize(100)
	})
}
