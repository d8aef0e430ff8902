package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// releasedPostgres is the one version that every release supports. On Debian 13 it is installed beside 17.
const releasedPostgres = "/usr/lib/postgresql/15/bin"

// upgrade is a test bed whose cluster starts with the binaries of a release.
type upgrade struct {
	bed
	source string // the release's source directory
	old    string // the directory of the release's binaries
	xpd    string // a symbolic link to the binary that nodes start with
}

// forEachRelease runs a test for one release after the other. Only make compat includes the older releases.
func forEachRelease(t *testing.T, test func(*testing.T, released.Release)) {
	t.Helper()
	forReleases(t, released.All(), test)
}

// forReleases is like forEachRelease, but for the given releases.
func forReleases(t *testing.T, all []released.Release, test func(*testing.T, released.Release)) {
	t.Helper()
	for _, r := range all {
		t.Run(r.String(), func(t *testing.T) {
			if r != all[len(all)-1] {
				slow(t) // building an older release takes over a minute
			}
			test(t, r)
		})
	}
}

// newUpgrade builds the released xpd.
func newUpgrade(t *testing.T, r released.Release, tune func(*localcluster.Options)) *upgrade {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a cluster of real processes")
	}
	if _, err := os.Stat(releasedPostgres); err != nil {
		t.Skip("PostgreSQL 15 is not installed: make test-cluster installs it")
	}
	source := r.Source(t)
	dir, err := faulttest.MakeDir("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	released.Build(t, source, dir, "./cmd/xpd")
	if r.Format >= 5 { // The released nodes build their columnar copies with the current engine, because a second engine takes long to build.
		if err := os.Symlink(enginetest.Program(t), filepath.Join(dir, engine.Program)); err != nil {
			t.Fatal(err)
		}
	}
	u := &upgrade{source: source, old: dir, xpd: filepath.Join(dir, "current")}
	if err := u.start(filepath.Join(dir, "xpd")); err != nil {
		t.Fatal(err)
	}
	u.tune = func(o *localcluster.Options) {
		o.Binary, o.PGBin = u.xpd, releasedPostgres
		tune(o)
	}
	dedicated(t, &u.bed)
	return u
}

// start selects the xpd binary for future node starts. Running nodes are not affected.
func (u *upgrade) start(xpd string) error {
	if err := os.Remove(u.xpd); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(xpd, u.xpd)
}

// startNew selects the xpd of this checkout for future node starts.
func (u *upgrade) startNew() error {
	xpd, err := clustertest.ProgramPath("xpd")
	return errors.Join(err, u.start(xpd))
}

// Nodes that run a release and have processed orders, assignments and events are upgraded to this checkout one at a
// time, under load. The released pgctl and the released Go client must still work afterwards.
func TestCompat_upgrade(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	forEachRelease(t, upgradeUnderLoad)
}

func upgradeUnderLoad(t *testing.T, r released.Release) {
	t.Helper()
	u := newUpgrade(t, r, func(o *localcluster.Options) { o.KeepPostgres = true })
	if err := os.CopyFS(filepath.Join(u.source, "cmd", "shop"), os.DirFS("testdata/released")); err != nil {
		t.Fatal(err)
	}
	released.Build(t, u.source, u.old, "./cmd/pgctl", "./cmd/shop")
	u.runUnderLoad(t, faulttest.Rules{}, func(ctx context.Context, s *simulation.Session) error {
		primary, standbys, err := s.Roles(ctx)
		if err != nil {
			return err
		}
		if err := u.startNew(); err != nil {
			return err
		}
		for i, id := range append(standbys, primary) {
			t.Run(fmt.Sprintf("node %d of 3 is upgraded", i+1), func(t *testing.T) {
				if err := s.Disturb(ctx, "upgrade of "+string(id), func(ctx context.Context) error { return upgradeXPD(ctx, s, id) }); err != nil {
					t.Fatal(err)
				}
			})
			if t.Failed() {
				return errors.New("the upgrade ends here")
			}
			if i == 0 {
				t.Run("an old node knows what a new one stored", func(t *testing.T) {
					checkOldNodeReadsNewData(ctx, t, s.Cluster, id, primary)
					if r.Format >= 2 {
						newer, older := format2{t, s.Cluster, id}, format2{t, s.Cluster, primary}
						newer.store(ctx)
						if hasAggregates(r) {
							older.enableAggregates(ctx, giftReport)
						}
						newer.expect(ctx, older.read(ctx))
					}
				})
			}
		}
		if r.Format >= 2 {
			format2{t, s.Cluster, primary}.awaitAggregatesDropped(ctx)
			u.useFormat2(ctx, t, s.Cluster)
		}
		u.runReleasedClients(ctx, t, s.Cluster)
		return nil
	})
}

// checkOldNodeReadsNewData stores sample data through an upgraded node, and checks that an old node returns the same
// responses about the data.
func checkOldNodeReadsNewData(ctx context.Context, t *testing.T, c *localcluster.Cluster, newer, older pgcluster.NodeID) {
	t.Helper()
	asNew, err := c.NodeClient(newer)
	if err != nil {
		t.Fatal(err)
	}
	asOld, err := c.NodeClient(older)
	if err != nil {
		t.Fatal(err)
	}
	storeSampleData(ctx, t, asNew)
	who := sessionUnits()[1]
	results, err := asNew.Record(ctx, []client.Event{{
		ID: uuid.NewString(), Unit: who, Type: "page_view", OccurredAt: time.Now(),
		Properties: map[string]experiment.Value{"device": experiment.StringValue("mobile")},
	}})
	if err != nil || results[0].Result != experiment.EventAccepted {
		t.Fatalf("an event with a property: %+v, %v", results, err)
	}
	want := awaitStoredState(ctx, t, asNew)
	expectState(ctx, t, asOld, want)
	if h, err := asOld.UnitHistory(ctx, who); err != nil || len(h.Events) != 1 {
		t.Errorf("an old node has %d events of the unit, %v, want the one with a property", len(h.Events), err)
	}
}

// sessionUnits returns the only units that take part in the experiment of storeSampleData.
func sessionUnits() []client.Unit {
	var units []client.Unit
	for i := range 20 {
		units = append(units, client.Unit{Type: "session", ID: fmt.Sprint("stored-", i)})
	}
	return units
}

// storeSampleData creates an experiment, records assignments, exposures and events for it, and changes a cluster
// setting.
func storeSampleData(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	d := simulation.Samples()[0]
	end := time.Now().Add(24 * time.Hour).UTC().Truncate(time.Second)
	d.Key, d.Layer, d.End = "everything", "sessions", &end
	_, err := c.CreateLayer(ctx, d.Layer, "session")
	if err == nil {
		_, err = c.CreateExperiment(ctx, d)
	}
	if err == nil {
		_, err = c.MoveExperiment(ctx, d.Key, client.Start, 0)
	}
	total, memory := int64(1999), "5MB"
	for i, u := range sessionUnits() {
		if err == nil {
			_, err = c.Treatments(ctx, u)
		}
		if err == nil {
			_, err = c.Expose(ctx, u, time.Now(), d.Key)
		}
		if err == nil && i%2 == 0 {
			_, err = c.Record(ctx, []client.Event{{
				ID: uuid.NewString(), Unit: u, Type: experiment.EventPurchase, OccurredAt: time.Now(), ItemsTotal: &total, Currency: "EUR",
			}})
		}
	}
	if err == nil {
		_, err = c.ChangeClusterSettings(ctx, client.SettingsChange{Postgres: map[string]*string{"work_mem": &memory}})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// storedState holds a node's responses about the sample data.
type storedState struct {
	Experiment client.Experiment
	Treatments [][]client.Treatment
	Report     []string // the figures that every release reports
	Settings   client.ClusterSettings
}

// readState reads the data that storeSampleData stored.
func readState(ctx context.Context, t *testing.T, c *client.Client) storedState {
	t.Helper()
	var a storedState
	var errs [4]error
	a.Experiment, errs[0] = c.Experiment(ctx, "everything")
	for _, u := range sessionUnits() {
		got, err := c.Treatments(ctx, u)
		errs[1] = errors.Join(errs[1], err)
		a.Treatments = append(a.Treatments, got)
	}
	r, err := c.Report(ctx, "everything")
	errs[2] = err
	for _, arm := range r.Treatments {
		a.Report = append(a.Report, fmt.Sprint(arm.Treatment, arm.Control, arm.Weight, arm.Assigned, arm.Exposed))
	}
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			a.Report = append(a.Report, fmt.Sprint(m.Metric, result.Treatment, result.Units, result.Converted, result.Value))
		}
	}
	a.Settings, errs[3] = c.ClusterSettings(ctx)
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	return a
}

// awaitStoredState is like readState, but waits until the node has the setting that the leader has acknowledged.
func awaitStoredState(ctx context.Context, t *testing.T, c *client.Client) (a storedState) {
	t.Helper()
	if err := testkit.Until(ctx, "the settings", func() bool {
		a = readState(ctx, t, c)
		return a.Settings.Postgres["work_mem"] != ""
	}); err != nil {
		t.Fatal(err)
	}
	return a
}

// expectState waits until a node returns the given state. A node may learn of changes with a short delay.
func expectState(ctx context.Context, t *testing.T, c *client.Client, want storedState) {
	t.Helper()
	alike := cmp.Options{
		cmpopts.IgnoreFields(client.ClusterSettings{}, "Nodes"), cmpopts.EquateEmpty(),
		cmp.Comparer(func(a, b experiment.Value) bool { return fmt.Sprint(a) == fmt.Sprint(b) }),
	}
	waiting, cancel := context.WithTimeout(ctx, readCommandTimeout) // Requests use ctx, so that a timeout cannot hide the diff.
	defer cancel()
	var diff string
	if err := testkit.Until(waiting, "the same answers", func() bool {
		diff = cmp.Diff(want, readState(ctx, t, c), alike)
		return diff == ""
	}); err != nil {
		t.Errorf("%v:\n%s", err, diff)
	}
}

// runReleasedClients runs common commands with the released pgctl and with a program that uses the released Go client.
func (u *upgrade) runReleasedClients(ctx context.Context, t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	_, standbys, err := (&simulation.Session{Cluster: c}).Roles(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"status", "status --json", "why", "plan switchover", "settings", "history", "switchover --yes --to " + string(standbys[0])} {
		t.Run("released pgctl "+args, func(t *testing.T) {
			runReleasedProgram(ctx, t, c, filepath.Join(u.old, "pgctl"), strings.Fields(args)...)
		})
	}
	for _, what := range []string{"treatments", "exposures", "events", "report", "status", "plan", "switchover"} {
		t.Run("released Go client "+what, func(t *testing.T) {
			runReleasedProgram(ctx, t, c, filepath.Join(u.old, "shop"), strings.Join(c.URLs(), ","), what)
		})
	}
}

func runReleasedProgram(ctx context.Context, t *testing.T, c *localcluster.Cluster, program string, args ...string) {
	t.Helper()
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(append(os.Environ(), c.Env()...), "XPD_SERVER="+strings.Join(c.URLs(), ","))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
}

// Nodes that a release has filled return the same responses after an upgrade. This checkout must read the released
// PostgreSQL schema, Raft entries and data directories.
func TestCompat_storedFormats(t *testing.T) { //nolint:paralleltest // see faults_test.go
	forEachRelease(t, checkStoredFormats)
}

func checkStoredFormats(t *testing.T, r released.Release) {
	t.Helper()
	files := pgtest.Dir(t)                                                                        // made first, so that it is removed after the cluster has stopped
	u := newUpgrade(t, r, func(o *localcluster.Options) { o.Nodes, o.Secure = 2, r.Format >= 3 }) // only a secured cluster stores tokens
	c := u.use(t)
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	cl, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	storeSampleData(ctx, t, cl)
	second := format2{t: t, cluster: c, node: "n1"}
	var said map[string]any
	if r.Format >= 2 {
		second.store(ctx)
		if hasAggregates(r) {
			second.enableAggregates(ctx, giftReport)
		}
		said = second.read(ctx)
	}
	var fourthResponses map[string]any
	if r.Format >= 4 { // This comes before the SDK lease of release 0.3, which would delay the start of an experiment.
		second.storeFormat4(ctx)
		fourthResponses = second.readFormat4(ctx)
	}
	var fifthResponses map[string]any
	if r.Format >= 5 {
		second.storeFormat5(ctx)
		fifthResponses = second.readFormat5(ctx)
	}
	var third *format3
	var thirdResponses map[string]any
	if r.Format >= 3 {
		third = newFormat3(t, c, "n1", files)
		if r.Format >= 4 {
			third.protocol = map[int]int{4: 3, 5: 4}[r.Format] // An older SDK gets no layers once a flag exists.
		}
		third.store(ctx)
		thirdResponses = third.read(ctx)
	}
	before := awaitStoredState(ctx, t, cl)
	if err := errors.Join(c.StopNode(ctx, "n2"), c.StopNode(ctx, "n1"), u.startNew(), c.StartNode("n1"), c.StartNode("n2")); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	expectState(ctx, t, cl, before)
	if r.Format >= 4 {
		if diff := diffResponses(fourthResponses, second.readFormat4(ctx)); diff != "" {
			t.Errorf("-released +today:\n%s", diff)
		}
	}
	if r.Format >= 5 {
		if diff := diffResponses(fifthResponses, second.readFormat5(ctx), ignoreWording()); diff != "" {
			t.Errorf("-released +today:\n%s", diff)
		}
	}
	if r.Format >= 3 {
		third.expect(ctx, thirdResponses)
	}
	if r.Format >= 2 {
		second.expect(ctx, said)
		second.checkReportsContinue(ctx, said)
	}
}
