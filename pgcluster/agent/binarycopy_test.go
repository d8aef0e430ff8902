package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

func TestAgent_isolatesTheServerFromPackageChanges(t *testing.T) {
	t.Parallel()
	pg := pgtest.CopyInstallation(t)
	nodes := newNodesWith(t, 1, func(o *agent.Options) { o.BinDir = pg.Bin })
	initCluster(nodes, false)
	n := nodes[0]
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	read := func(path string) []byte {
		t.Helper()
		content, err := os.ReadFile(path)
		must(err)
		return content
	}

	// An upgrade brings a library that the running server cannot load, and another package is removed.
	exec(t, n.connectAdmin(), "CREATE EXTENSION citext")
	plpgsql := filepath.Join(pg.Lib, "plpgsql.so")
	compatible := read(plpgsql)
	pgtest.Install(t, plpgsql, []byte("built for another minor version"))
	must(os.Remove(filepath.Join(pg.Lib, "citext.so")))
	exec(t, n.connectAdmin(), "DO 'BEGIN END'; SELECT 'a'::citext = 'A'")
	n.awaitReport("the replaced library", hasFinding("XPD-D073", "plpgsql.so"))

	// A new xpd process takes over the server and its copy. The node lacks the library for its next start.
	n.stopAgent(false)
	n.startAgent()
	n.awaitReport("the replaced library", hasFinding("XPD-D073", "plpgsql.so"))
	n.awaitReport("the removed library", func(r pgcluster.Report) bool { return len(r.Lacks) == 1 && strings.Contains(r.Lacks[0], "citext") })

	// An extension that is installed later loads without a restart.
	pgtest.Install(t, filepath.Join(pg.Lib, "later.so"), read(filepath.Join(pg.Lib, "fuzzystrmatch.so")))
	pgtest.Install(t, filepath.Join(pg.Share, "extension", "later--1.sql"), []byte("CREATE FUNCTION soundex(text) RETURNS text LANGUAGE c STRICT AS '$libdir/later'"))
	pgtest.Install(t, filepath.Join(pg.Share, "extension", "later.control"), []byte("default_version = '1'\n"))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout/2) // shorter than the interval of the periodic update
	defer cancel()
	admin := n.connectAdmin()
	must(poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, err := admin.Exec(ctx, "CREATE EXTENSION later")
		return err == nil, nil
	}))
	if got := query[string](t, admin, "SELECT soundex('Robert')"); got != "R163" {
		t.Errorf("soundex() = %q", got)
	}

	// Administrators edit dictionaries while the server runs.
	pgtest.Install(t, filepath.Join(pg.Share, "tsearch_data", "shop.syn"), []byte("basket cart\n"))
	exec(t, admin, "CREATE TEXT SEARCH DICTIONARY shop (TEMPLATE = synonym, SYNONYMS = shop)")

	// The next start uses the installed files.
	pgtest.Install(t, plpgsql, append(compatible, 0))
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 100)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 101), Barrier: true, Open: true})
	size := query[int](t, n.connectAdmin(), "SELECT (pg_stat_file(setting || '/plpgsql.so')).size FROM pg_config WHERE name = 'PKGLIBDIR'")
	if size != len(compatible)+1 {
		t.Errorf("after a restart, plpgsql.so has %d bytes, want the %d of the installed file", size, len(compatible)+1)
	}
	n.awaitReport("no finding", func(r pgcluster.Report) bool { return len(r.Findings) == 0 })
}

func TestAgent_startsTheServerWithoutACopy(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 1, func(o *agent.Options) {
		if err := os.WriteFile(filepath.Join(o.Dir, "running-postgresql"), nil, 0o600); err != nil { // blocks the directory
			t.Fatal(err)
		}
	})
	initCluster(nodes, false)
	exec(t, nodes[0].connectAdmin(), "DO 'BEGIN END'")
	nodes[0].awaitReport("the warning", hasFinding("XPD-D074", "could not copy"))
}
