package simulation_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Any node can create and revoke the tokens in the cluster's registry. Both changes apply on a node that starts alone,
// without PostgreSQL or a Raft leader.
func TestSecured_roster(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	c := dedicated(t, &bed{tune: func(o *localcluster.Options) { o.Secure = true }}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	xpd := func(node int, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(ctx, clustertest.Program(t, "xpd"), args...)
		cmd.Env, cmd.Stderr = []string{"XPD_SERVER=" + c.URLs()[node], "XPD_CA=" + c.CAFile(), "XPD_TOKEN=" + c.Token()}, t.Output()
		out, err := cmd.Output()
		must(err)
		return strings.TrimSpace(string(out))
	}
	audit := func(node int, token string) (string, error) {
		return pgctl(ctx, []string{"PGCTL_SERVER=" + c.URLs()[node], "PGCTL_CA=" + c.CAFile(), "PGCTL_TOKEN=" + token}, "audit")
	}
	var tokens []string
	for node, m := range c.Members() {
		tokens = append(tokens, xpd(node, "token", "new", "at-"+string(m.ID), "--roles", "dba", "--expires", "1d"))
		_, err := audit(node, tokens[node])
		must(err)
	}
	xpd(0, "person", "set", "ann@shop.example", "--roles", "owner:Team A")
	xpd(0, "token", "revoke", "at-n2")
	for line := range strings.Lines(xpd(0, "token", "list")) {
		if f := strings.Fields(line); f[1] == string(access.RoleDBA) && strings.HasSuffix(line, "the token file\n") {
			xpd(0, "token", "revoke", f[0])
		}
	}

	must(c.KillNode(ctx, "n1"), c.KillNode(ctx, "n2"), c.KillNode(ctx, "n3"), c.StartNode("n1"))
	must(testkit.Until(ctx, "pgctl to get in", func() bool { _, err := audit(0, tokens[2]); return err == nil }))
	for _, revoked := range []string{tokens[1], c.Token(access.RoleDBA)} {
		if said, err := audit(0, revoked); err == nil || !strings.Contains(said, "revoked") {
			t.Errorf("pgctl with a revoked token: %v\n%s", err, said)
		}
	}
	if people := xpd(0, "person", "list"); !strings.Contains(people, "ann@shop.example") {
		t.Errorf("unexpected list of console users:\n%s", people)
	}
}

// No token can be created while a node runs the released xpd. A node that is downgraded later tolerates the Raft
// entries about tokens, and applies them when it is upgraded again.
func TestCompat_roster(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	u := newUpgrade(t, released.All()[1], func(o *localcluster.Options) { o.Secure, o.KeepPostgres = true, true })
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(u.startNew())
	c := u.use(t)
	api, err := c.NodeClient("n1")
	must(err)
	admin := api.Access()
	goBack := func() {
		t.Helper()
		// The old xpd does not start if the token file has roles that it does not know.
		file := filepath.Join(c.Dir(), "tokens")
		text, err := os.ReadFile(file)
		known := regexp.MustCompile(`(?m)^\S+ (metrics|viewer|admin) .*\n|,(metrics|viewer|admin)`).ReplaceAll(text, nil)
		must(err, os.WriteFile(file, known, 0o600), u.start(filepath.Join(u.old, "xpd")), c.RestartXPD(ctx, "n3"), c.WaitReady(ctx))
		must(os.WriteFile(file, text, 0o600))
		var refusal error
		must(testkit.Until(ctx, "the admin to be let in again", func() bool {
			_, refusal = admin.AddToken(ctx, pgcluster.Holder{Name: "early", Roles: []string{"dba"}})
			return refusal == nil || !strings.Contains(refusal.Error(), "admin")
		}))
		if refusal == nil || !strings.Contains(refusal.Error(), "upgrade all nodes first") {
			t.Fatalf("creating a token while an old node runs: %v", refusal)
		}
	}
	upgrade := func() {
		t.Helper()
		must(u.startNew(), c.RestartXPD(ctx, "n3"), c.WaitReady(ctx))
	}
	goBack()
	upgrade()
	dan := pgcluster.Holder{Name: "dan", Roles: []string{"dba"}}
	made, err := admin.AddToken(ctx, dan)
	must(testkit.Until(ctx, "the leader to have a status report of the upgraded node", func() bool {
		if err != nil && strings.Contains(err.Error(), "upgrade all nodes first") {
			made, err = admin.AddToken(ctx, dan)
			return false
		}
		return true
	}))
	must(err)
	gone, err := admin.AddToken(ctx, pgcluster.Holder{Name: "gone", Roles: []string{"dba"}})
	must(err)
	goBack()
	_, err = admin.RevokeToken(ctx, "gone")
	revoked := err == nil // The revocation fails if the old node is the leader.
	upgrade()
	t.Logf("revoked beside the old node: %t", revoked)
	for _, url := range c.URLs() {
		for token, valid := range map[string]bool{made.Token: true, gone.Token: !revoked} {
			if _, err := pgctl(ctx, []string{"PGCTL_SERVER=" + url, "PGCTL_CA=" + c.CAFile(), "PGCTL_TOKEN=" + token}, "audit"); (err == nil) != valid {
				t.Errorf("pgctl at %s, token valid: %t, error: %v", url, valid, err)
			}
		}
	}
}
