package simulation_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Signing in and signing out take effect on all nodes, even while the cluster has no PostgreSQL primary and no Raft leader.
func TestSecured_sessions(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	c := dedicated(t, &bed{tune: func(o *localcluster.Options) { o.Secure, o.Nodes = true, 2 }}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	const n1, n2, form = 0, 1, "what-forms-of-this-browser-carry"
	transport := &http.Transport{TLSClientConfig: c.Trust(), DisableKeepAlives: true}
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	// visit retries a request until the node responds. It returns the status, and the session cookie if the node set one.
	visit := func(node int, method, page, session string) (status int, given string) {
		t.Helper()
		must(testkit.Until(ctx, "an answer", func() bool {
			body := url.Values{"form": {form}, "token": {c.Token()}}.Encode()
			req, err := http.NewRequestWithContext(ctx, method, c.URLs()[node]+"/console/"+page, strings.NewReader(body))
			must(err)
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			req.Header.Set("Cookie", "xpd_form="+form+"; xpd_session="+session)
			resp, err := transport.RoundTrip(req)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			status = resp.StatusCode
			for _, cookie := range resp.Cookies() {
				if cookie.Name == "xpd_session" {
					given = cookie.Value
				}
			}
			return true
		}))
		return status, given
	}
	want := func(when string, node int, session string, status int) {
		t.Helper()
		if got, _ := visit(node, http.MethodGet, "cluster", session); got != status {
			t.Errorf("%s: %d, want %d", when, got, status)
		}
	}

	_, first := visit(n1, http.MethodPost, "sign-in", "")
	_, second := visit(n1, http.MethodPost, "sign-in", "")
	want("on another node", n2, first, http.StatusOK)
	visit(n1, http.MethodPost, "sign-out", first)
	want("signed out on another node", n2, first, http.StatusSeeOther)

	must(c.StopNode(ctx, "n2"), c.StopNode(ctx, "n1"), c.StartNode("n2"))
	want("signed out before a restart", n2, first, http.StatusSeeOther)
	want("signed in before a restart", n2, second, http.StatusOK)
	_, third := visit(n2, http.MethodPost, "sign-in", "")
	visit(n2, http.MethodPost, "sign-out", second)

	must(c.StartNode("n1"))
	want("signed out while it was down", n1, second, http.StatusSeeOther)
	want("signed in while it was down", n1, third, http.StatusOK)

	must(c.WaitReady(ctx))
	revoke, err := c.RenewTokens(ctx)
	must(err)
	must(revoke(), testkit.Until(ctx, "the session to end with its token", func() bool {
		status, _ := visit(n1, http.MethodGet, "cluster", third)
		return status == http.StatusSeeOther
	}))
}
