package simulation_test

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Tokens that the cluster keeps are made and revoked at any node, and both hold on a node that
// starts alone, with neither PostgreSQL nor a Raft leader.
func TestSecured_roster(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	c := own(t, &bed{tune: func(o *localcluster.Options) { o.Secure = true }}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), startPatience)
	defer cancel()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	xpd := func(node int, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(ctx, filepath.Join(program.dir, "xpd"), args...)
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
	must(soonish(ctx, "pgctl to get in", func() bool { _, err := audit(0, tokens[2]); return err == nil }))
	for _, revoked := range []string{tokens[1], c.Token(access.RoleDBA)} {
		if said, err := audit(0, revoked); err == nil || !strings.Contains(said, "revoked") {
			t.Errorf("pgctl with a revoked token: %v\n%s", err, said)
		}
	}
	if people := xpd(0, "person", "list"); !strings.Contains(people, "ann@shop.example") {
		t.Errorf("the people are\n%s", people)
	}
}
