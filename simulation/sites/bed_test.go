package sites

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

const (
	east, west = localcluster.FirstSite, localcluster.SecondSite
	roundTrip  = 40 * time.Millisecond
)

// bed is a secured cluster with two sites.
type bed struct {
	*localcluster.Cluster
	t       *testing.T
	network *netns.Network // nil on loopback
}

// startOnHosts starts two sites of three hosts each, with a delay between the sites.
func startOnHosts(t *testing.T, settings ...string) bed {
	t.Helper()
	faulttest.Slow(t)
	if err := netns.Probe(t.Context()); err != nil {
		t.Skip(err)
	}
	network, err := netns.New(t.Context(), 6)
	b := bed{t: t, network: network}
	testkit.NoError(b.t, err)
	t.Cleanup(func() { testkit.NoError(b.t, network.Close()) })
	o := localcluster.Options{SecondSiteNodes: 3, Secure: true, Settings: settings}
	for i, h := range network.Hosts() {
		o.Hosts = append(o.Hosts, localcluster.Host{Address: h.Address, Command: h.Command()})
		if i >= 3 {
			testkit.NoError(b.t, network.DelayTo(t.Context(), h.ID, roundTrip, "n1", "n2", "n3"))
		}
	}
	b.Cluster = clustertest.Start(t, o, "backup-passphrase = 0123456789abcdef0123456789abcdef\n")
	return b
}

// step runs a fault under load, and waits until both sites are healthy again.
type step func(name string, fault func())

// runUnderLoad sends requests to all nodes of both sites while script runs. It checks that no acknowledged write is lost and,
// unless mayFail is set, that no request fails.
func (b bed) runUnderLoad(mayFail bool, script func(step)) simulation.Report {
	b.t.Helper()
	rules := faulttest.Rules{MayFail: mayFail, Rate: 50, Patience: 15 * time.Minute}
	return faulttest.Run(b.t, b.Cluster, rules, func(ctx context.Context, s *simulation.Session) error {
		script(func(name string, fault func()) {
			ctx, cancel := context.WithTimeout(ctx, faulttest.Patience)
			defer cancel()
			testkit.NoError(b.t, s.Disturb(ctx, name, func(context.Context) error { fault(); return nil }))
		})
		return nil
	})
}

// await polls until condition is true.
func (b bed) await(description string, condition func() bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), faulttest.Patience)
	defer cancel()
	if poll.Until(ctx, 20*time.Millisecond, func(context.Context) (bool, error) { return condition(), nil }) != nil {
		b.t.Fatalf("timed out waiting until %s\n%s%s", description, b.tryPgctl(east, "status"), b.tryPgctl(west, "status"))
	}
}

func (b bed) awaitHealthy() {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), faulttest.Patience)
	defer cancel()
	testkit.NoError(b.t, b.WaitReady(ctx))
}

func (b bed) clientOf(site string) *client.Client {
	c, err := b.SiteClient(site)
	testkit.NoError(b.t, err)
	return c
}

// statusOf returns the status from the site's first node that responds. Its field Site is never nil.
func (b bed) statusOf(site string) failover.Status {
	for _, id := range b.nodesOf(site) {
		if s, err := b.Status(b.t.Context(), id); err == nil && s.Site != nil {
			return s
		}
	}
	return failover.Status{Site: &failover.SiteStatus{}}
}

func (b bed) nodesOf(site string, except ...pgcluster.NodeID) (ids []pgcluster.NodeID) {
	for _, m := range b.SiteMembers(site) {
		if !slices.Contains(except, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// roles returns the active site and the standby site of a healthy cluster.
func (b bed) roles() (active, standby string) {
	if b.statusOf(east).Site.IsStandby() {
		return west, east
	}
	return east, west
}

// tryPgctl runs pgctl in a site, and returns its output, followed by any exit status.
func (b bed) tryPgctl(site, args string) string {
	cmd := exec.CommandContext(b.t.Context(), clustertest.Program(b.t, "pgctl"), strings.Fields(args)...)
	cmd.Env = slices.Concat(os.Environ(), b.Env(), []string{"PGCTL_SERVER=" + strings.Join(b.SiteURLs(site), ","), "PGCTL_TOKEN_FILE=" + b.TokenFile()})
	out, err := cmd.CombinedOutput()
	if err != nil {
		out = fmt.Appendln(out, "FAILED:", err)
	}
	return string(out)
}

// pgctl runs a command that must succeed.
func (b bed) pgctl(site, args string) {
	b.t.Helper()
	out := b.tryPgctl(site, args)
	if b.t.Logf("%s$ pgctl %s\n%s", site, args, out); strings.Contains(out, "FAILED:") {
		b.t.FailNow()
	}
}

// awaitOutput repeats a pgctl command until its output contains want.
func (b bed) awaitOutput(site, args, want string) {
	b.t.Helper()
	b.await("pgctl "+args+" prints "+want, func() bool { return strings.Contains(strings.Join(strings.Fields(b.tryPgctl(site, args)), " "), want) })
}

// query runs SQL as superuser, and returns the first value of the last result or the text of the error.
func (b bed) query(id pgcluster.NodeID, sql string) string {
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	conn, err := b.Admin(ctx, id)
	if err != nil {
		return err.Error()
	}
	defer conn.Close(ctx)
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil {
		return err.Error()
	}
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

func (b bed) expectQuery(id pgcluster.NodeID, sql, want string) {
	b.t.Helper()
	if got := b.query(id, sql); got != want {
		b.t.Fatalf("%s on %s: got %q, want %q", sql, id, got, want)
	}
}

// awaitQuery waits until sql returns want on each of the nodes.
func (b bed) awaitQuery(ids []pgcluster.NodeID, sql, want string) {
	b.t.Helper()
	for _, id := range ids {
		b.await(fmt.Sprintf("%s returns %s on %s", sql, want, id), func() bool { return b.query(id, sql) == want })
	}
}

func (b bed) cutLink() {
	for _, id := range b.nodesOf(east) {
		testkit.NoError(b.t, b.network.CutOneWay(b.t.Context(), id, b.nodesOf(west)...))
	}
	for _, id := range b.nodesOf(west) {
		testkit.NoError(b.t, b.network.CutOneWay(b.t.Context(), id, b.nodesOf(east)...))
	}
}

func (b bed) restoreLinks() { testkit.NoError(b.t, b.network.Unblock(b.t.Context())) }

// forbidClones returns a function that fails the test if a node's data directory has been replaced in the meantime.
func (b bed) forbidClones() (check func()) {
	before := map[string]*os.File{} // An open directory keeps its inode number from being reused.
	for _, m := range b.Members() {
		path := filepath.Join(b.Dir(), string(m.ID), "pg", "data")
		dir, err := os.Open(path)
		testkit.NoError(b.t, err)
		before[path] = dir
	}
	return func() {
		b.t.Helper()
		for path, dir := range before {
			old, _ := dir.Stat()
			if now, err := os.Stat(path); err != nil || !os.SameFile(old, now) {
				b.t.Errorf("%s was cloned again", path)
			}
			dir.Close()
		}
	}
}

// enableBackups gives both sites one repository, and waits for the first backup.
func (b bed) enableBackups() {
	b.t.Helper()
	repository := filepath.Join(filepath.Dir(b.Dir()), "repository")
	testkit.NoError(b.t, os.Mkdir(repository, 0o777))
	testkit.NoError(b.t, os.Chmod(repository, 0o777))
	b.pgctl(east, "backup set --yes --repository "+repository)
	b.awaitHealthy()
}
