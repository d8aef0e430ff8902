package simulation_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// format3 stores and reads the data that format 3 added: backup settings, sinks, feeds, models, SDK
// leases and tokens. Like format2, it uses raw JSON, so that a renamed field is noticed.
type format3 struct {
	format2

	dir      string // holds the backup repository, the sink and the feed's source
	leaseID  string
	protocol int               // the released SDK's version of the local evaluation protocol
	tokens   map[string]string // by name
}

const ordersFeed = `name: orders
from: {address: "%s/*.csv", settle: 0s}
to:
  events: {unit: buyer, type: bought, item: item, occurred_at: at}
schedule: manual
max_rejects: 50%%
`

func newFormat3(t *testing.T, c *localcluster.Cluster, node pgcluster.NodeID, dir string) *format3 {
	t.Helper()
	if _, err := exec.LookPath("pgbackrest"); err != nil {
		t.Skip("pgBackRest is not installed: make test-cluster installs it")
	}
	return &format3{format2: format2{t: t, cluster: c, node: node}, dir: dir, leaseID: uuid.NewString(), protocol: 1, tokens: map[string]string{}}
}

// store stores one object of each kind, and waits until the background tasks have processed them.
func (f *format3) store(ctx context.Context) {
	f.t.Helper()
	for _, name := range []string{"kept", "revoked"} {
		created := f.send(ctx, `POST /v1/access/tokens {"name": "`+name+`", "roles": ["dba"]}`)
		f.tokens[name] = fmt.Sprint(created["token"])
	}
	f.send(ctx, `DELETE /v1/access/tokens/revoked`)
	f.send(ctx, `PUT /v1/access/people/analyst@shop.example {"roles": ["viewer"]}`)

	lake := filepath.Join(f.dir, "lake")
	if err := os.Mkdir(lake, 0o755); err != nil {
		f.t.Fatal(err)
	}
	f.send(ctx, `PUT /v1/sinks/lake `+f.toJSON(map[string]any{"to": lake, "tables": []string{"events"}, "every_seconds": 1}))
	f.writeOrders("first.csv", "b1,tea", "b1,pot", "b2,tea", "b2,cup", ",row without a buyer")
	f.send(ctx, `PUT /v1/feeds/orders `+f.toJSON(map[string]any{"text": fmt.Sprintf(ordersFeed, f.dir)}))
	f.runFeed(ctx, "{}")
	f.awaitSink(ctx)

	f.send(ctx, `PUT /v1/item-rules/sold_out {"items": ["cup"]}`)
	f.send(ctx, `PUT /v1/models/popular {"kind": "most_popular", "every": "never"}`)
	f.trainModel(ctx)
	f.renewLease(ctx, 1)

	plan := pgcluster.UsualBackupPlan()
	plan.Repositories, plan.Unencrypted, plan.KeepDays = []pgcluster.Repository{{Path: filepath.Join(f.dir, "repository")}}, true, 17
	f.send(ctx, `PUT /v1/cluster/backups `+f.toJSON(map[string]any{"plan": plan, "reason": "compatibility test"}))
	f.await(ctx, "GET /v1/cluster/backups", func(backups map[string]any) bool { return backups["plan"] != nil })
}

// read returns the node's responses about the stored objects, without the fields that change by themselves.
func (f *format3) read(ctx context.Context) map[string]any {
	f.t.Helper()
	responses := map[string]any{}
	for request, fields := range map[string][]string{
		"GET /v1/access":                                      {"tokens", "people"},
		"GET /v1/cluster/backups":                             {"plan", "since"},
		"GET /v1/feeds/orders":                                {"text", "files", "last_load", "rejects"},
		"GET /v1/feeds/orders/rejects":                        {"rejects"},
		"GET /v1/models/popular":                              {"settings", "serving"},
		"GET /v1/item-rules":                                  {"rules"},
		"GET /v1/units/user/b2/recommendations?model=popular": {"items", "version"},
	} {
		f.copyFields(responses, request, f.send(ctx, request), fields...)
	}
	f.copyFields(responses, "GET /v1/sinks", f.awaitSink(ctx), "name", "to", "tables", "every_seconds", "whole", "exact_from")
	lease := firstOf(f.send(ctx, "GET /v1/leases"), "leases") // a restart of the primary postpones its ends_at
	f.copyFields(responses, "GET /v1/leases", lease, "id", "name", "seconds", "renewed_at", "holds")
	return responses
}

// copyFields fails the test if a field is empty, because two empty values would compare as equal.
func (f format2) copyFields(to map[string]any, request string, response map[string]any, fields ...string) {
	f.t.Helper()
	for _, field := range fields {
		if list, isList := response[field].([]any); response[field] == nil || isList && len(list) == 0 {
			f.t.Fatalf("%s: %q is empty in %v", request, field, response)
		}
		to[request+" "+field] = response[field]
	}
}

// expect checks that the upgraded node returns what the released node returned, and that each
// feature continues from its stored state.
func (f *format3) expect(ctx context.Context, released map[string]any) {
	f.t.Helper()
	if diff := diffResponses(released, f.read(ctx), ignoreWording()); diff != "" {
		f.t.Errorf("-released +today:\n%s", diff)
	}
	for name, valid := range map[string]bool{"kept": true, "revoked": false} {
		env := []string{"PGCTL_SERVER=" + f.cluster.URLs()[0], "PGCTL_CA=" + f.cluster.CAFile(), "PGCTL_TOKEN=" + f.tokens[name]}
		if _, err := pgctl(ctx, env, "audit"); (err == nil) != valid {
			f.t.Errorf("pgctl with the token %q: %v, want the token to be valid: %t", name, err, valid)
		}
	}
	f.renewLease(ctx, 2)

	before := f.awaitSink(ctx)["place"]
	f.writeOrders("second.csv", "b3,spoon")
	if load, _ := f.runFeed(ctx, "{}")["last_load"].(map[string]any); load["lines"] != 1.0 {
		f.t.Errorf("the feed's last load is %v, want only the one line of the new file", load)
	}
	f.await(ctx, "GET /v1/sinks", func(list map[string]any) bool { return !reflect.DeepEqual(firstOf(list, "sinks")["place"], before) })
	if serving, _ := f.trainModel(ctx)["serving"].(map[string]any); serving["items"] != 4.0 {
		f.t.Errorf("the model is %v, want the four items of both files", serving)
	}
}

// await repeats a request until its response satisfies done, and returns that response.
func (f format2) await(ctx context.Context, request string, done func(map[string]any) bool) (response map[string]any) {
	f.t.Helper()
	if err := testkit.Until(ctx, request, func() bool {
		response = f.send(ctx, request)
		return done(response)
	}); err != nil {
		f.t.Fatalf("%v; the last response was %v", err, response)
	}
	return response
}

// awaitSink waits until the sink has finished its backfill and has no lag, and returns its status.
func (f *format3) awaitSink(ctx context.Context) map[string]any {
	f.t.Helper()
	return firstOf(f.await(ctx, "GET /v1/sinks", func(list map[string]any) bool {
		sink := firstOf(list, "sinks")
		return sink["whole"] == true && sink["lag_rows"] == 0.0
	}), "sinks")
}

// firstOf returns the first object of a list in a response, or nil.
func firstOf(response map[string]any, field string) (object map[string]any) {
	if list, _ := response[field].([]any); len(list) > 0 {
		object, _ = list[0].(map[string]any)
	}
	return object
}

// hasNoPendingJob reports whether a feed or a model has finished every run that was requested.
func hasNoPendingJob(status map[string]any) bool { return status["answered"] == status["asked"] }

// runFeed requests a run of the feed orders with the given request body, and returns the feed's status after the run.
func (f format2) runFeed(ctx context.Context, body string) map[string]any {
	f.t.Helper()
	f.send(ctx, "POST /v1/feeds/orders/run "+body)
	return f.await(ctx, "GET /v1/feeds/orders", hasNoPendingJob)
}

func (f *format3) trainModel(ctx context.Context) map[string]any {
	f.t.Helper()
	f.send(ctx, "POST /v1/models/popular/train {}")
	return f.await(ctx, "GET /v1/models/popular", hasNoPendingJob)
}

// renewLease renews the SDK lease with the protocol version of the release.
func (f *format3) renewLease(ctx context.Context, number int) {
	f.t.Helper()
	grant := f.send(ctx, fmt.Sprintf(`PUT /v1/leases/%s {"form": %d, "name": "checkout", "seconds": 3600, "no": %d}`, f.leaseID, f.protocol, number))
	if holds, _ := grant["holds"].(map[string]any); len(holds) == 0 {
		f.t.Errorf("renewal %d holds no layer: %v", number, grant)
	}
}

// writeOrders writes a source file for the feed. Each row has a buyer and an item.
func (f *format3) writeOrders(name string, rows ...string) {
	f.t.Helper()
	yesterday := "," + time.Now().Add(-24*time.Hour).UTC().Format(time.RFC3339) + "\n"
	text := "buyer,item,at\n" + strings.Join(rows, yesterday) + yesterday
	if err := os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o644); err != nil {
		f.t.Fatal(err)
	}
}
