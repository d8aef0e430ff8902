package sso_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	requestTimeout = 2 * time.Minute
	callbackPath   = "/console/sign-in/oidc/callback"
)

// user is a browser. Cookies ignore ports, so all nodes on loopback get the same cookies, as behind a load balancer.
type user struct {
	t          *testing.T
	nodes      []string
	provider   *glewlwyd
	atXPD      *http.Client
	atProvider *http.Client
}

type response struct {
	status   int
	location string
	text     string
}

// request sends a GET request to a node, or a POST request if there is a form.
func (u user) request(node int, path string, form url.Values) response {
	u.t.Helper()
	req, err := http.NewRequestWithContext(u.t.Context(), http.MethodGet, u.nodes[node]+path, nil)
	testkit.NoError(u.t, err)
	if form != nil {
		for _, cookie := range u.atXPD.Jar.Cookies(req.URL) {
			if cookie.Name == "xpd_form" {
				form.Set("form", cookie.Value)
			}
		}
		req.Method, req.Body = http.MethodPost, io.NopCloser(strings.NewReader(form.Encode()))
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := u.atXPD.Do(req)
	testkit.NoError(u.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	testkit.NoError(u.t, err)
	return response{resp.StatusCode, resp.Header.Get("Location"), html.UnescapeString(string(body))}
}

// want sends a request, and checks the response's status and text.
func (u user) want(node int, path string, form url.Values, status int, texts ...string) response {
	u.t.Helper()
	r := u.request(node, path, form)
	if r.status != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.text, text) }) {
		u.t.Fatalf("%s on node %d: status %d, want %d with %q:\n%s", path, node+1, r.status, status, texts, r.text)
	}
	return r
}

// authorize begins a sign-in on the first node, and returns the path and query of the provider's redirect.
func (u user) authorize() string {
	u.t.Helper()
	callback := u.provider.authorize(u.atProvider, u.want(0, "/console/sign-in/oidc", nil, http.StatusSeeOther).location)
	if !strings.HasPrefix(callback, u.nodes[0]+callbackPath) {
		u.t.Fatalf("the provider redirects to %q", callback)
	}
	return strings.TrimPrefix(callback, u.nodes[0])
}

// clone returns another browser with copies of the user's cookies.
func (u user) clone(c *localcluster.Cluster) user {
	u.t.Helper()
	root, err := url.Parse(u.nodes[0] + "/console/")
	testkit.NoError(u.t, err)
	cookies := u.atXPD.Jar.Cookies(root)
	u.atXPD = newHTTPClient(u.t, c.Trust())
	u.atXPD.Jar.SetCookies(root, cookies)
	return u
}

func TestSignIn_atGlewlwyd(t *testing.T) {
	t.Parallel()
	provider := newGlewlwyd(t)
	flags := []string{
		"--oidc-issuer", provider.issuer(), "--oidc-client-id", clientID,
		"--oidc-role", "growth=experimenter", "--oidc-role", "platform=dba,admin", "--oidc-role", "analysts=viewer",
	}
	c := clustertest.Start(t, localcluster.Options{Nodes: 2, Secure: true, Flags: map[pgcluster.NodeID][]string{"n1": flags, "n2": flags}},
		"oidc.client-secret = "+clientSecret)
	api, err := c.Client()
	testkit.NoError(t, err)
	newUser := func(atProvider *http.Client) user {
		return user{t, c.URLs(), provider, newHTTPClient(t, c.Trust()), atProvider}
	}

	// The cluster has started without the provider.
	dba := newUser(nil)
	dba.want(0, "/console/sign-in/oidc", nil, http.StatusServiceUnavailable, "identity provider is not available")
	dba.want(0, "/console/sign-in", url.Values{"token": {c.Token()}}, http.StatusSeeOther)
	dba.want(1, "/console/cluster", nil, http.StatusOK)

	provider.start([]string{c.URLs()[0] + callbackPath})
	ann, bob := newUser(provider.addUser("ann", "growth", "platform", "canteen")), newUser(provider.addUser("bob", "growth"))
	for _, u := range []user{ann, bob} {
		callback := u.authorize()
		u.want(1, callback, nil, http.StatusOK)
		u.want(0, callback, nil, http.StatusForbidden, "already completed")
	}
	eve := newUser(provider.addUser("eve", "canteen"))
	eve.want(1, eve.authorize(), nil, http.StatusForbidden, "eve@shop.example has no role", "(canteen)")

	provider.stop() // sessions do not need the provider
	for node := range c.URLs() {
		bob.want(node, "/console/experiments", nil, http.StatusOK, "bob@shop.example")
		bob.want(node, "/console/cluster", nil, http.StatusForbidden)
		ann.want(node, "/console/access/people", nil, http.StatusOK, "bob@shop.example", "growth, platform", "admin, dba, experimenter", "analysts")
		testkit.Await(t, "the node to query its peer on behalf of the user", func() bool {
			return !strings.Contains(ann.want(node, "/console/cluster/reach", nil, http.StatusOK).text, "no response")
		})
	}

	checkApproval(t, c, api, ann, bob)

	copied := ann.clone(c)
	copied.want(1, "/console/cluster", nil, http.StatusOK)
	ann.want(0, "/console/sign-out", url.Values{}, http.StatusSeeOther)
	testkit.Await(t, "the sign-out to reach the other node", func() bool { return copied.request(1, "/console/cluster", nil).status == http.StatusSeeOther })
}

// checkApproval checks that all nodes accept an approval by a user who has roles only through a group, until an admin
// blocks that user.
func checkApproval(t *testing.T, c *localcluster.Cluster, api *client.Client, admin, approver user) {
	t.Helper()
	ctx, all := t.Context(), []experiment.SlotRange{{From: 0, To: 10_000}}
	_, err := api.Targets().PutDomain(ctx, experiment.Domain{Key: "prices", Slots: all, SecondPerson: true}, 0)
	testkit.NoError(t, err)
	_, err = api.Targets().CreateLayer(ctx, experiment.Layer{Key: "prices", UnitType: "user", Domain: "prices"})
	testkit.NoError(t, err)
	draft, err := api.CreateExperiment(ctx, experiment.Definition{
		Key: "dearer", Layer: "prices", Slots: all, Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 1}},
	})
	testkit.NoError(t, err)
	awaitApproval := func(lapsed bool) {
		t.Helper()
		for _, m := range c.Members() {
			node, err := c.NodeClient(m.ID)
			testkit.NoError(t, err)
			testkit.Await(t, fmt.Sprintf("%s to report the approval with lapsed=%t", m.ID, lapsed), func() bool {
				review, err := node.Approvals().Get(t.Context(), "dearer")
				testkit.NoError(t, err)
				return len(review.Agreements) == 1 && review.Agreements[0].By == "bob@shop.example" && review.Waits == lapsed
			})
		}
	}
	approver.want(0, "/console/experiments/dearer/agreement", url.Values{"version": {fmt.Sprint(draft.Version)}}, http.StatusSeeOther)
	awaitApproval(false)

	// One of the nodes is not the Raft leader, and forwards the change.
	admin.want(0, "/console/access/people", url.Values{"name": {"guest@shop.example"}, "role": {"viewer"}}, http.StatusSeeOther)
	admin.want(1, "/console/access/people", url.Values{"name": {"bob@shop.example"}}, http.StatusSeeOther)
	awaitApproval(true)
	approver.want(0, "/console/experiments", nil, http.StatusSeeOther)
	testkit.Await(t, "both changes to be in the audit log", func() bool {
		entries, err := api.ClusterAudit(t.Context(), 100)
		testkit.NoError(t, err)
		return len(slices.DeleteFunc(entries, func(e failover.AuditEntry) bool { return e.Name != "ann@shop.example" })) == 2
	})
}
