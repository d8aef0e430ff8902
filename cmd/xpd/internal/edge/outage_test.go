package edge_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	postEvents    = "POST /v1/events"
	postExposures = "POST /v1/exposures"
	aliasRequest  = `{"from":{"type":"user","id":"visitor"},"to":{"type":"user","id":"eve"}}`
)

func newEvent() string {
	return strings.Replace(viewEvent, "7f1c0c3e-0000-4000-8000-000000000001", uuid.NewString(), 1)
}

// Within its lease, an edge that is cut off enrolls new units. Only the treatments that need a node are unknown.
func TestEdge_cutOffWithinLease(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.start("limited", "user", func(d *client.Definition) { d.MaxUnits = 1000 })
	o := c.edgeOptions()
	o.Lease, o.Timeout = time.Hour, 100*time.Millisecond
	e := startEdge(t, o)
	e.waitUntilLocal()
	c.cut.Store(true)

	e.want(200, `"assigned"`, postTreatments, annRequest)
	e.want(200, `"confirmed"`, postExposures, annRequest)
	e.want(200, `"accepted":1`, postEvents, newEvent())
	e.want(200, `"reason":"unavailable"`, postTreatments, `{"unit":{"type":"user","id":"bob"},"experiments":["limited"]}`)
	e.want(200, `"variant":"unavailable"`, "POST /ofrep/v1/evaluate/flags/limited", `{"context":{"targetingKey":"bob"}}`)
	e.want(200, `"spooled_assignments":1,"spooled_exposures":1,"spooled_events":1`, "GET /status", "")

	c.cut.Store(false)
	testkit.Await(t, "the exposure and the event are stored", func() bool { return c.count("exposure") == 1 && c.count("event") == 1 })
}

// An offline edge keeps known treatments and accepts events. After a restart during the outage, it serves shipped treatments.
func TestEdge_offline(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.start("banner", "user", nil)
	testkit.Must(c.admin.StopExperiment(t.Context(), "banner", experiment.Outcome{Ship: "green"}, 0))(t)
	o := c.edgeOptions()
	o.Lease = time.Second
	e := startEdge(t, o)
	var before response
	testkit.Await(t, "the unit is enrolled", func() bool {
		before = e.send(postTreatments, annRequest)
		return strings.Contains(before.Body, `"assigned"`)
	})
	c.cut.Store(true)
	e.waitForStatus("/online", 503)

	e.want(200, before.Body, postTreatments, annRequest)
	e.want(200, `"lease_ended"`, postTreatments, bobRequest)
	e.want(200, `"confirmed"`, postExposures, annRequest)
	e.want(200, `"accepted":1`, postEvents, newEvent())
	e.want(200, "xpd_edge_online 0", "GET /metrics", "")
	e.stop()

	e = startEdge(t, o)
	e.want(503, "offline", "GET /online", "")
	e.want(200, `"treatment":"green"`, postTreatments, `{"unit":{"type":"user","id":"bob"},"experiments":["banner"]}`)
	e.want(200, `"lease_ended"`, postTreatments, bobRequest)
	e.want(200, `"accepted":1`, postEvents, newEvent())
	c.cut.Store(false)
	testkit.Await(t, "the exposure and both events are stored", func() bool { return c.count("exposure") == 1 && c.count("event") == 2 })
	testkit.Await(t, "new units are enrolled", func() bool { return strings.Contains(e.send(postTreatments, bobRequest).Body, `"assigned"`) })
}

// Without standbys, a cluster still serves lookups, but it can neither enroll units nor renew leases.
func TestEdge_offlineWhileWritesAreBlocked(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	o := c.edgeOptions()
	o.Lease, o.Timeout = time.Second, 100*time.Millisecond
	e := startEdge(t, o)
	newUnitGets := func(reason string) func() bool {
		return func() bool {
			return strings.Contains(e.send(postTreatments, strings.Replace(bobRequest, "bob", uuid.NewString(), 1)).Body, reason)
		}
	}
	c.readOnly.Store(true)
	testkit.Await(t, "new units get their defaults instead of errors", newUnitGets(`"lease_ended"`))
	c.readOnly.Store(false)
	testkit.Await(t, "new units are enrolled", newUnitGets(`"assigned"`))
}

func TestEdge_firstStartDuringOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.cut.Store(true)
	e := launchEdge(t, c.edgeOptions())
	e.want(200, "ok", "GET /healthz", "")
	e.want(200, "xpd_edge_online 0", "GET /metrics", "")
	for _, request := range []string{"GET /readyz", "GET /status", postTreatments, postEvents} {
		e.want(503, "has not loaded the experiment definitions", request, "")
		e.want(503, `"title":"The edge cannot serve`, request, "")
	}
	c.cut.Store(false)
	e.waitForStatus("/readyz", 200)
	e.want(200, `"assigned"`, postTreatments, annRequest)
}

// A full spool refuses events, and keeps every event that it has acknowledged.
func TestEdge_fullSpool(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	o := c.edgeOptions()
	o.Lease, o.MaxSpoolBytes = time.Hour, 4096
	e := startEdge(t, o)
	e.waitUntilLocal()
	c.cut.Store(true)
	accepted := 0
	for accepted < 1000 && e.send(postEvents, newEvent()).Status == 200 {
		accepted++
	}
	e.want(503, "spool is full", postEvents, newEvent())
	e.want(503, `"title":"The edge cannot serve`, postEvents, newEvent())
	e.want(200, `"assigned"`, postTreatments, annRequest)
	e.want(200, "xpd_edge_spool_refused_total 3", "GET /metrics", "")
	c.cut.Store(false)
	testkit.Await(t, fmt.Sprint(accepted, " events are stored"), func() bool { return c.count("event") == accepted })
	testkit.Await(t, "the edge accepts events again", func() bool { return e.send(postEvents, newEvent()).Status == 200 })
}

// An edge that cannot write to its disk acknowledges no event.
func TestEdge_unwritableSpool(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	o := c.edgeOptions()
	o.Dir = filepath.Join(o.Dir, "spool")
	e := startEdge(t, o)
	c.cut.Store(true)
	testkit.Await(t, "a file replaces the directory", func() bool { return os.RemoveAll(o.Dir) == nil && os.WriteFile(o.Dir, nil, 0o600) == nil })
	testkit.Await(t, "the edge refuses events", func() bool {
		return strings.Contains(e.send(postEvents, newEvent()).Body, "could not write to its spool")
	})
	testkit.NoError(t, os.Remove(o.Dir))
	c.cut.Store(false)
	testkit.Await(t, "the edge accepts events again", func() bool { return e.send(postEvents, newEvent()).Status == 200 })
}

// A repeated exposure is skipped only within a run, even if a node assigned the new run before the edge knew of that run.
func TestEdge_exposesAgainInNewRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	e := startEdge(t, c.edgeOptions())
	for run := 1; run <= 3; run++ {
		e.want(200, fmt.Sprintf(`"run":%d`, run), postTreatments, annRequest)
		e.want(200, `"confirmed"`, postExposures, annRequest)
		testkit.Await(t, "the exposure is stored", func() bool { return c.count("exposure") == run })
		testkit.Must(c.admin.MoveExperiment(t.Context(), "button", client.NewRun, testkit.Must(c.admin.Experiment(t.Context(), "button"))(t).Version))(t)
	}
}

// With a revoked token, an edge goes offline, and does not blame its callers. A new token file brings it back without a restart.
func TestEdge_rotatesItsToken(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	o, file := c.edgeOptions(), filepath.Join(t.TempDir(), "edge.token")
	testkit.NoError(t, os.WriteFile(file, []byte(c.edgeToken), 0o600))
	o.Cluster = testkit.Must(clientflags.Flags{Server: []string{c.link}, TokenFile: file}.Open("XPD_TEST_NO_TOKEN", io.Discard))(t)
	e := startEdge(t, o)
	testkit.Must(access.Revoke(t.Context(), c.tokenFile, "edge"))(t)
	e.waitForStatus("/online", 503)
	e.want(503, "rejected the edge's own token", "POST /v1/aliases", aliasRequest)
	e.want(200, `"accepted":1`, postEvents, newEvent())

	testkit.NoError(t, os.WriteFile(file, []byte(addToken(t, c.tokenFile, "edge-2", access.RoleAssign, access.RoleIngest)+"\n"), 0o600))
	testkit.Await(t, "the event is stored", func() bool { return c.count("event") == 1 })
	e.want(200, "eve", "POST /v1/aliases", aliasRequest)
}

func TestEdge_logsMissingRole(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	c.edgeToken = addToken(t, c.tokenFile, "no-ingest", access.RoleAssign)
	testkit.Await(t, "the node knows the token", func() bool {
		return newCaller(t, c.url).send(postTreatments, annRequest, bearer(c.edgeToken)).Status == 200
	})
	e := launchEdge(t, c.edgeOptions())
	testkit.Await(t, "the log names the missing role", func() bool { return e.log.contains("requires one of these roles: ingest") })
}

// The commands of the manual's quickstart work, and the manual and the alert rules name exactly the metrics that exist.
func TestManual(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.start("checkout_button", "user", nil)
	e := startEdge(t, c.edgeOptions())
	manual := string(testkit.Must(os.ReadFile("../../../../docs/sdks/edge.md"))(t))
	for _, curl := range regexp.MustCompile(`curl localhost:8310(\S+) --json '([^']+)'`).FindAllStringSubmatch(manual, -1) {
		e.want(200, "", "POST "+curl[1], curl[2])
	}
	testkit.Await(t, "the exposure and the purchase are stored", func() bool { return c.count("exposure") == 1 && c.count("event") == 1 })

	e.want(200, "", postTreatments, annRequest, "Origin: "+shopOrigin) // creates the series of forwarded requests
	metrics, names := e.send("GET /metrics", "").Body, regexp.MustCompile(`xpd_edge_\w+`)
	for _, name := range names.FindAllString(manual+string(testkit.Must(os.ReadFile("../../../../monitoring/edge-alerts.yml"))(t)), -1) {
		if !strings.Contains(metrics, "# TYPE "+name+" ") {
			t.Errorf("the edge has no metric %s", name)
		}
	}
	for _, name := range names.FindAllString(metrics, -1) {
		if !strings.Contains(manual, "`"+name+"`") {
			t.Errorf("the manual does not describe the metric %s", name)
		}
	}
}
