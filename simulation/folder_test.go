package simulation_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A node whose disk is not mounted has an empty directory. The node must not become a voter or a standby with that
// directory, even if all nodes start together, until an operator declares the original lost. After that, the original
// directory is refused.
func TestFolder_mustBeTheNodes(t *testing.T) {
	c := shared.use(t)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	const id = pgcluster.NodeID("n3")
	folder := filepath.Join(c.Dir(), string(id))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	move := func(from, to string) {
		t.Helper()
		must(c.StopNode(ctx, id))
		must(os.Rename(folder, folder+to))
		if from != "" {
			must(os.Rename(folder+from, folder))
		} else {
			must(os.Mkdir(folder, 0o755))
		}
	}
	for _, m := range c.Members() {
		must(c.StopNode(ctx, m.ID))
	}
	move("", ".right")
	must(c.Start())
	refusal := awaitRefusal(ctx, t, c, id, "is empty: check that the right disk is mounted")
	if _, err := c.Primary(ctx); err != nil {
		t.Errorf("the others do not start without %s: %v", id, err)
	}

	move(".right", ".empty")
	must(c.StartNode(id))
	must(c.WaitReady(ctx))

	move(".empty", ".right")
	name := regexp.MustCompile(`--replaced ([0-9a-f]+)`).FindStringSubmatch(refusal)
	if name == nil {
		t.Fatalf("the refusal does not show the option to pass: %s", refusal)
	}
	t.Setenv("XPD_REPLACED", name[1])
	must(c.StartNode(id))
	must(c.WaitReady(ctx))

	t.Setenv("XPD_REPLACED", "")
	move(".right", ".new")
	must(c.StartNode(id))
	awaitRefusal(ctx, t, c, id, "an older directory")

	move(".new", ".right")
	must(c.StartNode(id))
	must(c.WaitReady(ctx))
	must(os.RemoveAll(folder + ".right"))
}

// awaitRefusal waits until the node's xpd has exited with the given message, and returns its log.
func awaitRefusal(ctx context.Context, t *testing.T, c *localcluster.Cluster, id pgcluster.NodeID, why string) string {
	t.Helper()
	select {
	case <-ctx.Done():
		t.Fatalf("%s was not refused:\n%s", id, c.Log(id))
	case death := <-c.Deaths():
		if death.Node != id || !strings.Contains(death.Log, why) {
			t.Fatalf("want %s refused with %q, got: %v", id, why, death)
		}
		return death.Log
	}
	return ""
}
