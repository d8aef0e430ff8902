package session_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

func newSignIn(groups ...string) access.SignIn {
	return access.SignIn{Name: "ann@shop.example", Account: "1", Groups: groups}
}

// wantGroups checks the groups of a session's user. Without groups, it checks that the session is invalid.
func (c *cluster) wantGroups(when string, s *session.Store, cookie string, groups ...string) {
	c.t.Helper()
	if got, ok := s.User(c.t.Context(), cookie); ok != (len(groups) > 0) || !slices.Equal(got.Groups, groups) {
		c.t.Errorf("%s, the session is valid: %t, with the groups %q; want %q", when, ok, got.Groups, groups)
	}
}

func TestStore_sharesUserSessions(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		ctx := c.t.Context()
		n1, stop1 := c.startNode("n1")
		n2, stop2 := c.startNode("n2")
		first := n1.BeginUser(ctx, newSignIn("growth"))
		if _, ok := n2.LatestSignIn("ANN@shop.example"); !ok {
			c.t.Error("the other node does not know the sign-in when BeginUser returns")
		}
		c.wantGroups("on another node", n2, first, "growth")

		stop2()
		second := n1.BeginUser(ctx, newSignIn("analysts"))
		n2, stop2 = c.startNode("n2")
		c.wantGroups("after a sign-in while the node was down", n2, first, "analysts")

		c.up.Delete(pgcluster.NodeID("n2"))
		third := n1.BeginUser(ctx, newSignIn("dba"))
		c.wantGroups("after a sign-in that did not reach the node", n2, third, "dba")
		c.up.Store(pgcluster.NodeID("n2"), n2)

		n2.End(ctx, first)
		c.wantGroups("after a sign-out on another node", n1, first)
		stop1()
		stop2()
		n2, _ = c.startNode("n2")
		c.wantGroups("after a restart without peers", n2, second, "dba")
		c.wantGroups("after a sign-out and a restart", n2, first)

		time.Sleep(session.Lifetime)
		c.wantGroups("after its lifetime", n2, second)
		if len(n2.LatestSignIns()) != 1 {
			c.t.Error("the sign-in ended with its session, so the user's approvals would lapse")
		}
	})
}

func TestStore_forgetsOldSignIns(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, stop := c.startNode("n1")
		n1.BeginUser(c.t.Context(), newSignIn("growth"))
		stop()
		time.Sleep(30 * 24 * time.Hour)
		if n1, _ = c.startNode("n1"); len(n1.LatestSignIns()) != 0 {
			c.t.Errorf("after 30 days, the node knows %v", n1.LatestSignIns())
		}
	})
}

func TestStore_acceptsValuesOnlyForTheirPurpose(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		const content = "1\nann@shop.example"
		n1, _ := c.startNode("n1")
		token, attempt := n1.Begin(content), n1.SealAttempt(content)
		user := n1.BeginUser(c.t.Context(), newSignIn("growth"))
		c.wantGroups("for a token's session", n1, token)
		c.wantGroups("for an unfinished sign-in", n1, attempt)
		c.wantToken("for a user's session", n1, user, "")
		c.wantToken("for an unfinished sign-in", n1, attempt, "")
		if n1.OpenAttempt(attempt) != content || n1.OpenAttempt(user) != "" || n1.OpenAttempt(token) != "" {
			c.t.Error("OpenAttempt does not accept exactly the unfinished sign-in")
		}
		time.Sleep(session.AttemptLifetime)
		if n1.OpenAttempt(attempt) != "" {
			c.t.Error("an unfinished sign-in does not expire")
		}
	})
}

// An earlier release sends only sign-outs, which must not remove sign-ins.
func TestStore_keepsSignInsWithAnOlderPeer(t *testing.T) {
	t.Parallel()
	runInCluster(t, func(c *cluster) {
		n1, _ := c.startNode("n1")
		user := n1.BeginUser(c.t.Context(), newSignIn("growth"))
		w := httptest.NewRecorder()
		n1.ServeHTTP(w, httptest.NewRequest(http.MethodPost, session.Path, strings.NewReader(`{"ended":{}}`)))
		if w.Code != http.StatusOK {
			c.t.Errorf("status %d", w.Code)
		}
		c.wantGroups("after an exchange", n1, user, "growth")
	})
}
