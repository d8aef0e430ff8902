package api_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
)

// teamNode is a node with several users in different roles. Each user's token is the user's name.
type teamNode struct {
	apitest.Server

	t           *testing.T
	clockOffset *atomic.Int64 // The offset in nanoseconds that is added to the node's clock.
	roster      *atomic.Pointer[pgcluster.Roster]
	pool        *pgxpool.Pool
}

func tokenHash(name string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(name))) }

func newTeamNode(t *testing.T, changes ...func(*api.Options)) teamNode {
	t.Helper()
	var lines strings.Builder
	for name, roles := range map[string]string{
		"ann": "experimenter", "bob": "experimenter", "boss": "experimenter,admin", "vic": "viewer", "olga": "owner:Team%20A", "ingo": "owner:team%20a,ingest",
		"web": "assign", "web-next": "assign,ingest",
	} {
		fmt.Fprintln(&lines, name, roles, tokenHash(name))
	}
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := access.Open(file, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	roster := new(atomic.Pointer[pgcluster.Roster])
	roster.Store(&pgcluster.Roster{Tokens: []pgcluster.Admission{
		{Holder: pgcluster.Holder{Name: "bob-laptop", Person: "Bob", Roles: []string{"experimenter"}}, Hash: tokenHash("bob-laptop")},
	}})
	tokens.UseRegistry(roster.Load)
	clockOffset, pool := new(atomic.Int64), apitest.NewDB(t)
	return teamNode{apitest.Serve(t, pool, func(o *api.Options) {
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
		o.Now = func() time.Time { return time.Now().Add(time.Duration(clockOffset.Load())) }
		for _, change := range changes {
			change(o)
		}
	}), t, clockOffset, roster, pool}
}

// sendRequest sends a request as the user who. The request has the form "METHOD PATH [IF-MATCH]".
func (o teamNode) sendRequest(who, request, body string) *httptest.ResponseRecorder {
	parts := strings.Fields(request)
	r := httptest.NewRequestWithContext(o.t.Context(), parts[0], parts[1], strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+who)
	r.Header.Set("Content-Type", "application/json")
	if strings.Contains(parts[1], "/part") {
		r.Header.Set("Content-Type", "text/tab-separated-values")
	}
	if len(parts) > 2 {
		r.Header.Set("If-Match", `"`+parts[2]+`"`)
	}
	w := httptest.NewRecorder()
	o.Routes.ServeHTTP(w, r)
	return w
}

// want sends a request, checks that the response has the given status and contains all texts, and returns the body.
func (o teamNode) want(status int, who, request, body string, texts ...string) string {
	o.t.Helper()
	w := o.sendRequest(who, request, body)
	if w.Code != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(w.Body.String(), text) }) {
		o.t.Fatalf("%s: %s %s = %d %s, want %d %q", who, request, body, w.Code, w.Body, status, texts)
	}
	return w.Body.String()
}

func definitionOf(key, owner, more string) string {
	return fmt.Sprintf(`{"key":%q,"layer":%[1]q,"owner":%q,"slots":[{"from":0,"to":5000}],%s
		"treatments":[{"key":"old","control":true,"weight":1},{"key":"new","weight":1,"values":{"price":1}}]}`, key, owner, more)
}

// createDraft creates a draft experiment and a layer with the same key. The argument more holds additional JSON fields.
func (o teamNode) createDraft(who, key, owner, domain, more string) {
	o.t.Helper()
	o.want(201, who, "POST /v1/layers", fmt.Sprintf(`{"key":%q,"unit_type":"user","domain":%q}`, key, domain))
	o.want(201, who, "POST /v1/experiments", definitionOf(key, owner, more))
}

// A viewer cannot change anything or read personal data. An owner has the same limits for experiments and flags of
// other teams. The test walks the router, so it also covers routes that are added later.
func TestRights_viewersAndOthersOwnersOnlyRead(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.createDraft("ann", "theirs", "Team B", "", "")
	o.want(200, "ann", "POST /v1/experiments/theirs/start", "")
	o.want(200, "ann", "PUT /v1/flags/their-flag", `{"default":false,"owner":"Team B"}`)
	fill := strings.NewReplacer("flags/{key}", "flags/their-flag", "{key}", "theirs", "{type}", "user", "{id}", "u1", "{version}", "1")
	personal := func(route string) bool {
		return slices.ContainsFunc([]string{"/units", "/export", "/outliers", "explain", "/testers", "/exclusions"}, func(s string) bool { return strings.Contains(route, s) })
	}
	walked := 0
	err := chi.Walk(o.Routes.(chi.Routes), func(method, route string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		reads := method == http.MethodGet && !personal(route) || route == "/v1/power" || route == "/v1/links/find"
		// The rights depend on the request; see TestImpact_segmentOfAGuardedFlag and TestApply_keepsTheRightsOfEachRoute.
		decidesRequest := strings.HasPrefix(route, "/v1/change-requests/") || route == "/v1/apply"
		if reads || decidesRequest || method == http.MethodOptions {
			return nil
		}
		walked++
		body := "{}"
		if route == "/v1/flags/{key}" {
			body = `{"default":true,"owner":"Team A"}`
		} else if strings.HasSuffix(route, "/restore") {
			body = `{"version":1}`
		}
		for _, who := range []string{"vic", "olga"} {
			if w := o.sendRequest(who, method+" "+fill.Replace(route)+" 2", body); w.Code != http.StatusForbidden && (who == "vic" || route != "/v1/layers" && route != "/v1/experiments") {
				t.Errorf("%s: %s %s = %d %s, want 403", who, method, route, w.Code, w.Body)
			}
		}
		return nil
	})
	if err != nil || walked < 40 {
		t.Fatalf("walked %d routes: %v", walked, err)
	}
	for _, path := range []string{"experiments", "experiments/theirs", "experiments/theirs/versions", "experiments/theirs/report", "layers", "domains", "segments", "series"} {
		o.want(200, "vic", "GET /v1/"+path, "")
		o.want(200, "olga", "GET /v1/"+path, "")
	}
}

func TestRights_ownerPermissions(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.createDraft("olga", "mine", "team a", "", "")
	o.createDraft("ann", "theirs", "Team B", "", "")
	o.createDraft("ann", "nobodys", "", "", "")
	o.want(201, "olga", "POST /v1/layers", `{"key":"other","unit_type":"user"}`)
	o.want(403, "olga", "POST /v1/experiments", definitionOf("other", "Team B", ""), "Team A")
	o.want(403, "olga", "POST /v1/experiments?dry_run=1", definitionOf("other", "", ""), "no owner")
	o.want(403, "olga", "PATCH /v1/experiments/theirs", `{"owner":"Team A"}`)
	o.want(403, "olga", "PUT /v1/experiments/nobodys 1", definitionOf("nobodys", "Team A", ""))
	o.want(403, "olga", "PATCH /v1/experiments/mine", `{"owner":"Team B"}`)
	o.want(404, "olga", "POST /v1/experiments/th%65irs/start", "")
	o.want(403, "olga", "POST /v1/experiments/theirs/start/", "")
	o.want(200, "olga", "PATCH /v1/experiments/mine", `{"description":"ours"}`)
	o.want(200, "olga", "POST /v1/experiments/mine/start", "")
	o.want(200, "olga", "PUT /v1/experiments/mine/testers/user/u1", `{"treatment":"new"}`)
	o.want(200, "ann", "POST /v1/experiments/theirs/start", "")
	rows := `{"experiment":%q,"unit_type":"user","rows":[{"unit":"u2","treatment":"new"}]}`
	o.want(200, "ingo", "POST /v1/import/assignments", fmt.Sprintf(rows, "mine"))
	o.want(403, "ingo", "POST /v1/import/assignments", fmt.Sprintf(rows, "theirs"))
	o.want(403, "ingo", "POST /v1/import/assignments/part?experiment=theirs&unit_type=user&import=0b0e8b8e-7d1c-4f0e-9c55-3f5a1c2d4e6f&part=1", "u2\tnew\t\n")
	o.want(200, "ann", "PATCH /v1/experiments/mine", `{"owner":"Team B"}`)
	o.want(403, "olga", "POST /v1/experiments/mine/stop", "")
}

func TestRights_approval(t *testing.T) {
	t.Parallel()
	const e, wants = " /v1/experiments/price", "/problems/second-person"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":5000}],"second_person":true}`)
	o.want(200, "ann", "PUT /v1/domains/prices", `{"parent":"money","slots":[{"from":0,"to":5000}]}`)
	o.createDraft("ann", "price", "", "prices", `"start":"2040-01-01T00:00:00Z","metrics":[{"key":"buyers","kind":"conversion","event":"purchase","guardrail":true,"on_harm":"pause"}],`)
	o.want(409, "ann", "POST"+e+"/start?dry_run=1", "", wants, "xpd experiment approve price 1")
	o.want(403, "ann", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":5000}]}`, "admin")
	o.want(403, "ann", "PUT /v1/domains/prices", `{"slots":[{"from":5000,"to":6000}]}`, "admin")
	o.want(409, "ann", "PUT"+e+"/agreement 1", "", "you are its author")
	o.want(428, "bob", "PUT"+e+"/agreement", "")
	o.want(200, "bob", "PUT"+e+"/agreement?reason=read 1", "", `"waits":false`)
	o.want(409, "bob", "POST"+e+"/start", "", wants)
	o.want(409, "bob-laptop", "POST"+e+"/start", "", wants)
	o.want(200, "ann", "PATCH"+e, `{"eligible":"country == \"DE\""}`) // version 2
	o.want(409, "ann", "POST"+e+"/start", "", wants)
	o.want(412, "bob", "PUT"+e+"/agreement 1", "")
	o.want(200, "bob", "PUT"+e+"/agreement 2", "")
	o.want(200, "bob-laptop", "DELETE"+e+"/agreement", "", `"waits":true`)
	o.want(409, "ann", "POST"+e+"/start", "", wants)
	o.want(200, "bob", "PUT"+e+"/agreement 2", "")
	o.want(200, "ann", "POST"+e+"/start", "") // version 3

	dearer := `{"treatments":[{"key":"old","control":true,"weight":1},{"key":"new","weight":1,"values":{"price":9}}]}`
	for _, edit := range []string{`{"start":null}`, `{"slots":[{"from":0,"to":10000}]}`, `{"metrics":null}`, dearer} {
		o.want(409, "ann", "PATCH"+e, edit, wants)
	}
	o.want(409, "ann", "POST"+e+"/new-run 3", "", wants)
	o.want(200, "ann", "PATCH"+e, `{"description":"Dearer"}`)
	o.want(200, "ann", "POST"+e+"/pause", "")
	o.want(200, "ann", "POST"+e+"/resume", "")
	o.want(200, "ann", "POST"+e+"/pause", "") // version 7
	o.want(409, "ann", "PATCH"+e, dearer, "switch the experiment off")
	o.want(200, "ann", "PATCH"+e, `{"start":null}`)
	o.want(409, "ann", "POST"+e+"/resume", "", wants)
	o.want(409, "ann", "POST"+e+"/stop", `{"ship":"new"}`, wants)
	o.want(200, "ann", "POST"+e+"/switch-off", "")
	o.want(200, "ann", "PATCH"+e, dearer) // version 10
	o.want(409, "ann", "POST"+e+"/switch-on", "", wants)
	o.want(200, "vic", "GET"+e+"/agreement", "", `"waits":true`, `"field":"start"`, `"field":"treatments.new.values"`)
	o.want(200, "bob", "PUT"+e+"/agreement 10", "")
	o.want(200, "ann", "POST"+e+"/switch-on", "")
	o.want(200, "ann", "POST"+e+"/resume", "")
	o.want(200, "ann", "POST"+e+"/stop", `{"ship":"new","tested_audience":true}`) // version 13
	o.want(409, "ann", "PATCH"+e, strings.Replace(dearer, "9", "99", 1), wants)
	o.want(409, "ann", "POST"+e+"/new-run 13", "", wants)
	o.want(200, "bob", "PUT"+e+"/agreement 13", "")
	o.want(200, "ann", "POST"+e+"/new-run 13", "")

	// Deleting a draft deletes its approval. A new draft with the same key and version needs its own approval.
	o.createDraft("ann", "again", "", "money", "")
	o.want(200, "bob", "PUT /v1/experiments/again/agreement 1", "")
	o.want(204, "ann", "DELETE /v1/experiments/again", "")
	o.want(201, "ann", "POST /v1/experiments", definitionOf("again", "", ""))
	o.want(409, "ann", "POST /v1/experiments/again/start", "", wants)
	o.want(200, "boss", "PUT /v1/domains/money", `{"slots":[{"from":0,"to":5000}]}`)
	o.want(200, "ann", "POST /v1/experiments/again/start", "")
}

func TestLinks(t *testing.T) {
	t.Parallel()
	const links = " /v1/experiments/button/links"
	o := newTeamNode(t)
	o.createDraft("ann", "button", "", "", "")
	o.want(422, "ann", "POST"+links, "", "has not run yet")
	o.want(200, "ann", "POST /v1/experiments/button/start", "")
	for _, bad := range []string{`{"run":2}`, `{"expires_at":"2020-01-01T00:00:00Z"}`, `{"expires_at":"2200-01-01T00:00:00Z"}`, `{"for":"a\u0000"}`} {
		o.want(422, "ann", "POST"+links, bad)
	}
	var made [2]experiment.Link
	for i := range made {
		if err := json.Unmarshal([]byte(o.want(201, "ann", "POST"+links, `{"for":"the board"}`)), &made[i]); err != nil {
			t.Fatal(err)
		}
	}
	find := func(status int, l experiment.Link) {
		t.Helper()
		o.want(status, "vic", "POST /v1/links/find", fmt.Sprintf(`{"secret":%q}`, l.Secret))
	}
	if listed := o.want(200, "vic", "GET"+links, "", made[0].ID, "the board"); strings.Contains(listed, made[0].Secret) {
		t.Errorf("the list has a secret: %s", listed)
	}
	o.want(401, made[0].Secret, "GET /v1/experiments/button/report", "")
	o.createDraft("olga", "mine", "Team A", "", "")
	o.want(404, "olga", "DELETE /v1/experiments/mine/links/"+made[0].ID, "")
	find(200, made[0])
	find(404, experiment.Link{})
	o.want(204, "bob", "DELETE"+links+"/"+made[0].ID, "")
	find(404, made[0])
	o.clockOffset.Store(int64(7*24*time.Hour - time.Hour))
	find(200, made[1])
	o.clockOffset.Store(int64(7 * 24 * time.Hour))
	find(404, made[1])
	o.want(200, "vic", "GET"+links, "", `{"links":[]}`)
}

// runAutopauseOnce runs exactly one pass of the automatic guardrail check over all experiments.
func (o teamNode) runAutopauseOnce() {
	o.t.Helper()
	ctx, cancel := context.WithCancel(o.t.Context())
	defer cancel()
	checked := false
	err := autopause.Run(ctx, autopause.Options{
		Experiments: o.Store, Versions: o.Store.Versions, Every: time.Millisecond, Logger: slog.New(slog.NewTextHandler(o.t.Output(), nil)),
		Report: func(ctx context.Context, key string) (content.Report, error) {
			r, err := o.Reporter.Report(ctx, key)
			if key == "a_broken" {
				return r, experiment.ErrOverloaded
			}
			return r, err
		},
		Here: func() bool {
			if checked {
				cancel()
			}
			checked = true
			return ctx.Err() == nil
		},
	})
	if err != nil {
		o.t.Fatal(err)
	}
}

// All experiments have the same 800 users. In the control, 60 % of the users buy. In the new treatment, 10 % buy, and
// their orders are smaller.
func TestGuardrail_stopsHarmAutomatically(t *testing.T) {
	t.Parallel()
	o, at := newTeamNode(t), time.Now().Add(-time.Hour)
	var rows []experiment.ImportedAssignment
	var events []experiment.Event
	for i := range 800 {
		u, treatment := experiment.Unit{Type: "user", ID: fmt.Sprint("u", i)}, []string{"old", "new"}[i%2]
		rows = append(rows, experiment.ImportedAssignment{Unit: u, Treatment: treatment, At: at})
		if i/2%10 < []int{6, 1}[i%2] {
			events = append(events, experiment.Event{
				ID: experiment.EventID{byte(i), byte(i >> 8), 1}, Unit: u, Type: experiment.EventPurchase, OccurredAt: at.Add(time.Minute),
				Order: u.ID, ItemsTotal: new(int64(2000 - 1000*(i%2) + i)), Currency: "EUR",
			})
		}
	}
	if _, err := o.Store.ImportEvents(t.Context(), events); err != nil {
		t.Fatal(err)
	}
	metric := func(kind, more string) string {
		return fmt.Sprintf(`"metrics":[{"key":"m","kind":%q,"event":"purchase","guardrail":true%s}],`, kind, more)
	}
	const running, paused, off = `"state":"running","version"`, `"state":"paused","version"`, `"state":"running","switched_off":true`
	cases := map[string][2]string{
		"a_broken": {metric("conversion", `,"on_harm":"pause"`), running},
		"pauses":   {metric("conversion", `,"on_harm":"pause"`), paused},
		"off":      {metric("sales", `,"on_harm":"switch_off"`) + `"fixed_horizon":true,`, off},
		"planned":  {metric("count", `,"on_harm":"pause"`) + `"planned_units":100000,`, paused},
		"silent":   {metric("conversion", ""), running},
		"allowed":  {metric("conversion", `,"on_harm":"pause","margin":0.8`), running},
		"better":   {metric("conversion", `,"on_harm":"pause","lower_is_better":true`), running},
	}
	for key, c := range cases {
		o.createDraft("ann", key, "", "", c[0])
		o.want(200, "ann", "POST /v1/experiments/"+key+"/start", "")
		if _, err := o.Store.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: key, UnitType: "user", Exposed: true, Rows: rows}); err != nil {
			t.Fatal(err)
		}
	}
	o.runAutopauseOnce()
	for key, c := range cases {
		o.want(200, "vic", "GET /v1/experiments/"+key, "", c[1])
	}
	o.want(200, "vic", "GET /v1/experiments/off/versions", "", `"author":"xpd"`, "m is worse in new than in the control")

	o.want(200, "ann", "POST /v1/experiments/pauses/resume", "")
	o.want(200, "ann", "POST /v1/experiments/off/switch-on", "")
	o.want(200, "ann", "PATCH /v1/experiments/planned", "{"+metric("count", `,"on_harm":"switch_off"`)+`"description":"stricter"}`)
	o.runAutopauseOnce()
	o.want(200, "vic", "GET /v1/experiments/pauses", "", running)
	o.want(200, "vic", "GET /v1/experiments/off", "", running)
	o.want(200, "vic", "GET /v1/experiments/planned", "", `"state":"paused","switched_off":true`)
}
