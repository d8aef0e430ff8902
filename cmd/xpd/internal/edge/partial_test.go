package edge_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func user(id string) client.Unit { return client.Unit{Type: "user", ID: id} }

// putFlag stores a flag whose default value is "default". Each rule has the form "VALUE" or "VALUE if CONDITION".
func (c *cluster) putFlag(key string, rules ...string) {
	c.tb.Helper()
	d := experiment.FlagDefinition{Key: key, Default: experiment.StringValue("default")}
	for _, rule := range rules {
		value, when, _ := strings.Cut(rule, " if ")
		d.Rules = append(d.Rules, experiment.FlagRule{When: when, Value: experiment.StringValue(value)})
	}
	testkit.Must(c.admin.Flags().Put(c.tb.Context(), d, 0))(c.tb)
}

func (c *cluster) putSegment(key string, ids ...string) {
	c.tb.Helper()
	testkit.Must(c.admin.Targets().PutSegment(c.tb.Context(), experiment.Segment{Key: key}, 0))(c.tb)
	testkit.Must(c.admin.Targets().ListUnits(c.tb.Context(), key, "user", ids))(c.tb)
}

// waitUntilCurrent waits until the edge knows everything that the cluster has stored so far, and evaluates all layers.
func (c caller) waitUntilCurrent() {
	c.tb.Helper()
	began := time.Now()
	testkit.Await(c.tb, "the edge has renewed its lease", func() bool {
		var status struct {
			Age     float64 `json:"definitions_age_seconds"`
			IsLocal bool    `json:"all_layers_local"`
		}
		waited := time.Since(began)
		testkit.NoError(c.tb, json.Unmarshal([]byte(c.send("GET /status", "").Body), &status))
		return status.IsLocal && status.Age < waited.Seconds()
	})
}

// wantResults checks the response to a request for everything. want has the reasons of experiments, and the values of flags and
// parameters. The value of a name that the response lists as unavailable is "?".
func (c caller) wantResults(id string, want map[string]string) {
	c.tb.Helper()
	response := c.send(postTreatments, `{"unit":{"type":"user","id":"`+id+`"}}`)
	var a struct {
		Treatments  []client.Treatment
		Values      map[string]string
		Unavailable []string
	}
	testkit.NoError(c.tb, json.Unmarshal([]byte(response.Body), &a))
	got := map[string]string{}
	for _, t := range a.Treatments {
		got[t.Experiment] = string(t.Reason)
	}
	maps.Copy(got, a.Values)
	for _, name := range a.Unavailable {
		got[name] += "?"
	}
	if diff := cmp.Diff(want, got); diff != "" || response.Status != 200 {
		c.tb.Errorf("%s gets %d %s (-want +got):\n%s", id, response.Status, response.Body, diff)
	}
}

func onlyBlue(d *client.Definition) { d.Treatments[1].Weight = 0 }

// An edge that is cut off returns what it knows about each user, and marks the rest.
func TestEdge_returnsPartialResponses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	ctx := t.Context()
	testkit.Must(c.admin.StopExperiment(ctx, "button", experiment.Outcome{}, 0))(t)
	c.putFlag("banner_color", "rule")
	c.start("banner", "user", onlyBlue)
	c.start("limited", "user", func(d *client.Definition) { onlyBlue(d); d.MaxUnits = 1000 })
	values := map[string]experiment.Value{"limited_color": experiment.StringValue("domain")}
	testkit.Must(c.admin.Targets().PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Values: values}, 0))(t)
	testkit.NoError(t, c.admin.Alias(ctx, user("cookie-1"), user("cached")))
	testkit.NoError(t, c.admin.Alias(ctx, user("cookie-2"), user("uncached")))
	o := c.edgeOptions()
	o.Lease, o.Timeout = time.Hour, 200*time.Millisecond
	e := startEdge(t, o)
	e.waitUntilCurrent()
	testkit.Await(t, "a node serves the merged user", func() bool {
		return strings.Count(e.send(postTreatments, `{"unit":{"type":"user","id":"cached"}}`).Body, `"assigned"`) == 2
	})
	c.putFlag("unrelated")
	e.waitUntilCurrent()
	c.cut.Store(true)

	e.wantResults("cached", map[string]string{
		"banner": "assigned", "banner_color": "blue", "limited": "assigned", "limited_color": "blue", "unrelated": "default",
	})
	e.wantResults("uncached", map[string]string{
		"banner": "unavailable", "banner_color": "?", "limited": "unavailable", "limited_color": "?", "unrelated": "default",
	})
	e.wantResults("new", map[string]string{
		"banner": "assigned", "banner_color": "blue", "limited": "unavailable", "limited_color": "?", "unrelated": "default",
	})
	e.want(200, `"flags":[{"flag":"banner_color","source":"unavailable","version":1},{"flag":"unrelated","value":"default"`,
		postTreatments, `{"unit":{"type":"user","id":"uncached"},"flags":["banner_color","unrelated"]}`)
	e.want(200, `"unavailable":["limited_color"]`, postTreatments, `{"unit":{"type":"company","id":"acme"},"units":[{"type":"user","id":"new"}]}`)
	e.want(200, `"reason":"unavailable","version":2}],"values":{"limited_color":"domain"},"unavailable":["banner_color"],"warnings":["previews: not applied`,
		postTreatments, `{"unit":{"type":"user","id":"previewer"},"previews":["token"],"experiments":["banner"]}`)
	for _, key := range []string{"banner", "banner_color", "limited_color"} {
		want := fmt.Sprintf(`{"key":%q,"reason":"DISABLED","variant":"unavailable","metadata":{`, key)
		e.want(200, want, "POST /ofrep/v1/evaluate/flags/"+key, `{"context":{"targetingKey":"uncached"}}`)
		e.want(200, want, "POST /ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"uncached"}}`)
	}
	if metrics := e.send("GET /metrics", "").Body; strings.Contains(metrics, "xpd_edge_incomplete_evaluations_total 0") {
		t.Error("the edge has counted no incomplete evaluation")
	}

	c.cut.Store(false)
	testkit.Await(t, "the new user's assignment is stored", func() bool { return c.count("assignment") == 3 })
}

// Small ID lists work during an outage, also for merged IDs and after a restart. A large list matters only if it can change the value.
func TestEdge_evaluatesSegmentListsDuringOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	ctx := t.Context()
	testkit.Must(c.admin.StopExperiment(ctx, "button", experiment.Outcome{}, 0))(t)
	customers := make([]string, 10_001)
	for i := range customers {
		customers[i] = fmt.Sprint("customer-", i)
	}
	c.putSegment("customers", customers...)
	c.putSegment("staff", "ann", "erased")
	c.putFlag("tools", `staff if segment("staff")`)
	c.putFlag("offer", `customer if segment("customers")`)
	c.putFlag("released", `on if segment("customers")`, "on")
	testkit.NoError(t, c.admin.Alias(ctx, user("laptop"), user("ann")))
	o := c.edgeOptions()
	o.Lease, o.Timeout = time.Hour, 50*time.Millisecond
	e := startEdge(t, o)
	e.waitUntilCurrent()
	newCaller(t, c.url).want(200, "", "DELETE /v1/units/user/erased", "")
	e.waitUntilCurrent()
	testkit.NoError(t, c.admin.Alias(ctx, user("phone"), user("ann")))
	testkit.NoError(t, c.admin.Alias(ctx, user("tablet"), user("bob")))
	merged := time.Now()
	testkit.Await(t, "all nodes must know the merges", func() bool { return time.Since(merged) > 3*time.Second })
	e.waitUntilCurrent()
	c.cut.Store(true)

	for range 2 {
		for id, want := range map[string]string{"ann": "staff", "laptop": "staff", "phone": "staff", "bob": "default", "new": "default", "erased": "default"} {
			e.wantResults(id, map[string]string{"tools": want, "offer": "?", "released": "on"})
		}
		if e.stop(); !e.log.contains("starting offline") {
			e = startEdge(t, o)
		}
	}
}
