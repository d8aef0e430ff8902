package edge_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// exposureAt returns the body of a request that exposes a user to the experiment "button".
func exposureAt(user string, at time.Time) string {
	return fmt.Sprintf(`{"unit":{"type":"user","id":%q},"experiments":["button"],"exposed_at":%q}`, user, at.Format(time.RFC3339Nano))
}

// storedExposure returns the time of the user's exposure, or zero.
func (c *cluster) storedExposure(user string) time.Time {
	c.tb.Helper()
	history := testkit.Must(c.admin.UnitHistory(c.tb.Context(), client.Unit{Type: "user", ID: user}))(c.tb)
	if len(history.Assignments) == 0 || history.Assignments[0].ExposedAt == nil {
		return time.Time{}
	}
	return *history.Assignments[0].ExposedAt
}

func (c caller) waitUntilExposuresAreSent() {
	c.tb.Helper()
	testkit.Await(c.tb, "the edge has sent its exposures", func() bool { return strings.Contains(c.send("GET /status", "").Body, `"spooled_exposures":0`) })
}

// One edge is cut off and keeps its assignments, while the exposures reach the cluster through another edge and from a browser.
func TestEdge_exposuresOvertakeAssignments(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	slowOptions, fastOptions := c.edgeOptions(), c.edgeOptions()
	slowOptions.Lease, fastOptions.Cluster.Servers = time.Hour, []string{c.url}
	slow, fast := startEdge(t, slowOptions), startEdge(t, fastOptions)
	slow.waitUntilLocal()
	c.cut.Store(true)

	slow.want(200, `"assigned"`, postTreatments, annRequest)
	slow.want(200, `"assigned"`, postTreatments, bobRequest)
	seen := time.Now().Truncate(time.Microsecond)
	fast.want(200, `"confirmed"`, postExposures, exposureAt("ann", seen))
	fast.want(200, `"not_assigned","pending":true`, postExposures, exposureAt("bob", seen), bearer(c.signUser("bob")))
	fast.waitUntilExposuresAreSent()
	fast.want(200, "xpd_edge_spool_dropped_total 0", "GET /metrics", "")

	c.cut.Store(false)
	testkit.Await(t, "the assignments are stored", func() bool { return c.count("assignment") == 2 })
	if ann, bob := c.storedExposure("ann"), c.storedExposure("bob"); !ann.Equal(seen) || !bob.After(seen) {
		t.Errorf("the exposures are at %s and %s, want %s and the later arrival of the browser's request", ann, bob, seen)
	}
}

// The edge does not skip an exposure as a repeat if the exposure is earlier. A browser cannot do the same.
func TestEdge_earliestExposureWins(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	e := startEdge(t, c.edgeOptions())
	e.waitUntilLocal()
	e.want(200, `"assigned"`, postTreatments, annRequest)
	assigned := time.Now()
	e.want(200, "", "GET /status", "")
	first := time.Now().Truncate(time.Microsecond)
	e.want(200, `"confirmed"`, postExposures, annRequest)
	e.want(200, `"confirmed"`, postExposures, exposureAt("ann", first))
	e.waitUntilExposuresAreSent()
	e.want(200, `"already"`, postExposures, exposureAt("ann", assigned), bearer(c.signUser("ann")))
	if got := c.storedExposure("ann"); !got.Equal(first) {
		t.Errorf("the exposure is at %s, want %s", got, first)
	}
}

// No cache of repeated exposures hides a user who returns after erasure.
func TestEdge_exposesAgainAfterErasure(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	e, node := startEdge(t, c.edgeOptions()), newCaller(t, c.url)
	app, direct := testkit.Must(client.New([]string{e.url}, nil))(t), testkit.Must(client.New([]string{c.url}, nil))(t)
	recorder := client.NewRecorder(direct, client.RecorderOptions{})
	user := func(id string) client.Unit { return client.Unit{Type: "user", ID: id} }
	for round := 1; round <= 2; round++ {
		testkit.Must(app.Treatment(t.Context(), user("client"), "button"))(t)
		testkit.Must(app.Expose(t.Context(), user("client"), time.Time{}, "button"))(t)
		testkit.NoError(t, recorder.Expose(user("recorder"), testkit.Must(direct.Treatment(t.Context(), user("recorder"), "button"))(t)))
		e.want(200, "SPLIT", "POST /ofrep/v1/evaluate/flags/button", `{"context":{"targetingKey":"edge"}}`)
		node.want(200, "SPLIT", "POST /ofrep/v1/evaluate/flags/button", `{"context":{"targetingKey":"node"}}`)
		testkit.Await(t, "all four users are exposed", func() bool { return c.count("exposure") == 4*round })

		for _, id := range []string{"client", "recorder", "edge", "node"} {
			node.want(200, `"exposures":1`, "DELETE /v1/units/user/"+id, "")
		}
		epoch := testkit.Must(direct.Treatment(t.Context(), user("other"), "button"))(t).ExposureEpoch
		testkit.Await(t, "the edge knows of the erasures", func() bool {
			return testkit.Must(app.Treatment(t.Context(), user("other"), "button"))(t).ExposureEpoch == epoch
		})
		e.waitUntilLocal()
	}
	testkit.NoError(t, recorder.Close(t.Context()))

	e.want(200, "", "POST /v1/aliases", `{"from":{"type":"user","id":"visitor"},"to":{"type":"user","id":"edge"},"merged_at":"2020-01-01T00:00:00Z"}`)
	e.want(422, "merged_at", "POST /v1/aliases", `{"from":{"type":"user","id":"visitor"},"to":{"type":"user","id":"edge"},"merged_at":"yesterday"}`)
	if n := c.count("alias"); n > 0 {
		t.Errorf("a merge from before the erasure has stored %d IDs", n)
	}
}

// An edge that is cut off does not know that the run has ended, so it must pass the run on.
func TestEdge_ignoresExposureToEndedRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	o := c.edgeOptions()
	o.Lease = time.Second
	e := startEdge(t, o)
	c.cut.Store(true)
	testkit.Await(t, "a new run starts", func() bool {
		_, err := c.admin.MoveExperiment(t.Context(), "button", client.NewRun, 2)
		return err == nil
	})
	testkit.Must(c.admin.Treatment(t.Context(), client.Unit{Type: "user", ID: "ann"}, "button"))(t)
	const exposure = `{"unit":{"type":"user","id":"ann"},"experiments":["button"],"runs":{"button":1}}`
	e.want(200, `"confirmed"`, postExposures, exposure)
	c.cut.Store(false)
	e.waitUntilExposuresAreSent()
	if n := c.count("exposure"); n != 0 {
		t.Errorf("%d exposures are stored, want none", n)
	}
}
