package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

const objection = `{"comment":"The price is too low.\nAsk finance."}`

func decodeJSON[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// wantPending checks the list of pending approvals that a user sees. Each entry is a key, followed by "!" if the version is
// rejected and by "+" if the user may approve it. The list must also agree with the approval status of every experiment.
func (o teamNode) wantPending(who string, want ...string) {
	o.t.Helper()
	var got []string
	listed := map[string]bool{}
	for _, p := range decodeJSON[wire.PendingApprovals](o.t, o.want(200, who, "GET /v1/pending-approvals", "")).Pending {
		listed[p.Experiment] = true
		got = append(got, p.Experiment+map[bool]string{true: "!"}[p.Rejected]+map[bool]string{true: "+"}[p.MayApprove])
	}
	if !slices.Equal(got, want) {
		o.t.Errorf("%s sees the pending approvals %q, want %q", who, got, want)
	}
	for _, e := range decodeJSON[wire.Experiments](o.t, o.want(200, who, "GET /v1/experiments", "")).Experiments {
		if r := decodeJSON[experiment.Review](o.t, o.want(200, who, "GET /v1/experiments/"+e.Key+"/agreement", "")); r.Waits != listed[e.Key] {
			o.t.Errorf("%s is listed: %t, but its status is %+v", e.Key, listed[e.Key], r)
		}
	}
}

func TestRejection_ofADraft(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/second"
	o := newGuardedNode(t)
	o.createDraft("ann", "second", "Team A", "money", "")
	o.want(428, "bob", "PUT"+e+"/rejection", objection)
	o.want(412, "bob", "PUT"+e+"/rejection 2", objection)
	o.want(409, "ann", "PUT"+e+"/rejection 1", objection, "you cannot reject version 1")
	o.want(403, "vic", "PUT"+e+"/rejection 1", objection)
	for _, comment := range []string{"", ` \n`, `a\u0000`, strings.Repeat("ü", 2001)} {
		o.want(422, "bob", "PUT"+e+"/rejection 1", `{"comment":"`+comment+`"}`, `"field":"comment"`)
	}

	// A rejection replaces the approver's own approval, and outweighs the approvals of others.
	o.want(200, "bob", "PUT"+e+"/agreement 1", "")
	for range 2 { // A retry changes nothing.
		r := decodeJSON[experiment.Review](t, o.want(200, "bob", "PUT"+e+"/rejection 1", objection))
		if !r.Rejected || !r.Waits || len(r.Agreements) != 0 || len(r.Rejections) != 1 || r.Rejections[0].By != "bob" {
			t.Fatalf("status after the rejection: %+v", r)
		}
	}
	o.want(200, "olga", "PUT"+e+"/agreement 1", "", `"waits":true`, `"rejected":true`)
	o.want(409, "ann", "POST"+e+"/start", "", needsApproval, "bob rejected version 1", "The price is too low. Ask finance.")
	o.wantPending("bob", "second!+")
	o.wantPending("olga", "second!")

	// The same person retracts the rejection by approving, with any of their tokens, and can reject again.
	o.want(200, "bob-laptop", "PUT"+e+"/agreement 1", "", `"waits":false`, `"retracted":true`)
	o.want(200, "ann", "POST"+e+"/start?dry_run=1", "")
	o.want(200, "bob", "PUT"+e+"/rejection 1", objection, `"rejected":true`)

	// A new version needs its own approval, which anyone can give.
	o.want(200, "ann", "PATCH"+e, `{"max_units":100}`)
	o.wantPending("bob", "second+")
	o.want(409, "ann", "POST"+e+"/start", "", "approve version 2")
	o.want(200, "olga", "PUT"+e+"/agreement 2", "", "Ask finance.")
	o.want(200, "ann", "POST"+e+"/start", "")
}

func TestRejection_endsWithItsExperiment(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/second"
	o := newGuardedNode(t)
	o.createDraft("ann", "second", "", "money", "")
	o.want(200, "bob", "PUT"+e+"/rejection 1", objection)
	o.want(204, "ann", "DELETE"+e, "")
	o.want(201, "ann", "POST /v1/experiments", definitionOf("second", "", ""))
	o.wantPending("bob", "second+")
}

// A node of the previous release would start a rejected version that another user has approved.
func TestRejection_waitsForAllNodes(t *testing.T) {
	t.Parallel()
	o := newGuardedNode(t)
	connectOlderNode(t, o.pool.Config().ConnConfig, "form 8, leases")
	o.want(422, "bob", "PUT /v1/experiments/dearer/rejection 2", objection, "upgrade every node first")
}

func TestRejection_afterTheStart(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/dearer"
	o := newGuardedNode(t)

	// The experiment keeps running and can be halted, but the rejected version cannot ship or run again.
	o.want(200, "bob", "PUT"+e+"/rejection 2", objection, `"waits":false`)
	o.wantPending("bob")
	o.want(409, "ann", "POST"+e+"/stop", `{"ship":"new","tested_audience":true}`, "bob rejected")
	o.want(409, "ann", "POST"+e+"/new-run 2", "", "bob rejected")
	o.want(200, "ann", "POST"+e+"/pause", "")
	o.wantPending("bob")
	o.want(200, "bob", "PUT"+e+"/rejection 3", objection, `"waits":true`)
	o.wantPending("bob", "dearer!+")
	o.want(409, "ann", "POST"+e+"/resume", "", "bob rejected")

	// Harmless edits before and after a rejection do not revive an earlier approval of the rejected edit.
	o.want(200, "ann", "PATCH"+e, `{"max_units":100}`)
	o.want(200, "boss", "PUT"+e+"/agreement 4", "", `"waits":false`)
	o.want(200, "ann", "PATCH"+e, `{"tags":["a"]}`)
	o.wantPending("bob")
	o.want(200, "bob", "PUT"+e+"/rejection 5", objection)
	o.want(200, "ann", "PATCH"+e, `{"tags":["b"]}`)
	o.want(409, "ann", "POST"+e+"/resume", "", "approve version 6")
	o.wantPending("bob", "dearer+")

	// Undoing the edit leaves nothing to approve.
	o.want(200, "ann", "PATCH"+e, `{"max_units":null}`)
	o.wantPending("bob")
	o.want(200, "ann", "POST"+e+"/resume", "")
}

// When a start and a rejection arrive concurrently, exactly one of them succeeds.
func TestRejection_concurrentStart(t *testing.T) {
	t.Parallel()
	o := newGuardedNode(t)
	for i := range 8 {
		key := fmt.Sprint("race", i)
		e := " /v1/experiments/" + key
		o.createDraft("ann", key, "", "money", "")
		o.want(200, "boss", "PUT"+e+"/agreement 1", "")
		var started, rejected int
		var wg sync.WaitGroup
		wg.Go(func() { started = o.sendRequest("ann", "POST"+e+"/start", "").Code })
		wg.Go(func() { rejected = o.sendRequest("bob", "PUT"+e+"/rejection 1", objection).Code })
		wg.Wait()
		if (started == http.StatusOK) == (rejected == http.StatusOK) {
			t.Errorf("start: %d, rejection: %d", started, rejected)
		}
	}
}

func TestPendingApprovals(t *testing.T) {
	t.Parallel()
	newTeamNode(t).want(200, "vic", "GET /v1/pending-approvals", "", `{"pending":[]}`)
	const e = " /v1/experiments/dearer"
	o := newGuardedNode(t)
	o.want(200, "ann", "PUT /v1/domains/other", `{"slots":[{"from":5000,"to":10000}]}`)
	o.createDraft("ann", "apart", "", "other", "") // needs approval only to ship
	o.createDraft("ann", "inside", "Team A", "money", "")
	o.createDraft("bob", "outside", "Team B", "", "") // sets the guarded value price
	o.wantPending("ann", "inside", "outside+")
	o.wantPending("bob-laptop", "inside+", "outside")
	o.wantPending("olga", "inside+", "outside")
	o.wantPending("vic", "inside", "outside")
	o.want(200, "ann", "POST /v1/experiments/outside/archive", "")
	o.want(200, "olga", "PUT /v1/experiments/inside/agreement 1", "")
	o.wantPending("boss")

	// Going back to the last live definition needs approval too, once another definition has been approved.
	o.want(200, "ann", "POST"+e+"/switch-off", "")
	o.want(200, "ann", "PATCH"+e, `{"max_units":100}`)
	o.wantPending("boss", "dearer+")
	o.want(200, "boss", "PUT"+e+"/agreement 4", "")
	o.wantPending("boss")
	o.want(200, "ann", "PATCH"+e, `{"max_units":null}`)
	o.wantPending("boss", "dearer+")

	o.revoke("olga")
	o.wantPending("boss", "dearer+", "inside+")
}

func TestTags_areAHarmlessEdit(t *testing.T) {
	t.Parallel()
	const e = " /v1/experiments/dearer"
	o := newGuardedNode(t)
	o.want(200, "web", "POST /v1/treatments", `{"unit":{"type":"user","id":"u1"},"attributes":{"country":"DE"}}`)
	o.want(200, "ann", "PATCH"+e, `{"tags":["Pricing","Q1 2027"]}`, `"tags":["Pricing","Q1 2027"]`)
	o.want(200, "vic", "GET"+e+"/versions", "", `{"field":"tags","to":["Pricing","Q1 2027"],"effect":"nothing"}`)
	o.want(422, "ann", "PATCH"+e, `{"tags":["a","A"]}`, `"field":"tags[1]"`)
	o.want(200, "ann", "POST"+e+"/pause", "", `"tags":["Pricing","Q1 2027"]`)
	if got := o.want(200, "ann", "PATCH"+e, `{"tags":[]}`); strings.Contains(got, `"tags"`) {
		t.Errorf("the tags were not removed: %s", got)
	}
	o.want(200, "ann", "POST"+e+"/resume", "")
}

func TestConclusions(t *testing.T) {
	t.Parallel()
	const e, text = " /v1/experiments/mine", `{"text":" Shipped.\n\nIt won. "}`
	o := newTeamNode(t)
	o.createDraft("olga", "mine", "Team A", "", "")
	o.want(422, "olga", "PUT"+e+"/conclusions/1", text, "has never run")
	o.want(200, "olga", "POST"+e+"/start", "")
	o.want(200, "olga", "POST"+e+"/pause", "")
	o.want(422, "olga", "PUT"+e+"/conclusions/1", text, "has not ended")
	o.want(200, "olga", "POST"+e+"/stop", "")
	o.want(200, "vic", "GET"+e+"/conclusions", "", `{"conclusions":[]}`)
	o.want(404, "ann", "PUT /v1/experiments/unknown/conclusions/1", text)
	for _, run := range []string{"0", "2", "-1", "latest", "99999999999"} {
		o.want(422, "olga", "PUT"+e+"/conclusions/"+run, text, `"field":"run"`)
	}
	for _, bad := range []string{"", " ", `a\u0000`, strings.Repeat("ü", 5001)} {
		o.want(422, "olga", "PUT"+e+"/conclusions/1", `{"text":"`+bad+`"}`, `"field":"text"`)
	}
	o.want(200, "olga", "PUT"+e+"/conclusions/1", `{"text":"`+strings.Repeat(`\ud83d\ude00`, 5000)+`"}`)
	o.want(200, "ann", "PUT"+e+"/conclusions/1", text, `"text":"Shipped.\n\nIt won."`, `"author":"ann"`)

	// A conclusion creates no version, stays with its run, and can change in an archived experiment.
	o.want(200, "olga", "POST"+e+"/new-run 4", "")
	o.want(422, "olga", "PUT"+e+"/conclusions/2", text, "has not ended")
	o.want(200, "olga", "POST"+e+"/stop", "")
	o.want(200, "olga", "POST"+e+"/archive", "")
	o.want(200, "olga", "PUT"+e+"/conclusions/2", `{"text":"Confirmed."}`)
	o.want(200, "vic", "GET"+e+"/conclusions", "", `[{"run":1,"text":"Shipped.`, `{"run":2,"text":"Confirmed.","author":"olga"`)
	for range 2 {
		o.want(204, "olga", "DELETE"+e+"/conclusions/1", "")
	}
	o.want(200, "vic", "GET"+e+"/conclusions", "", `[{"run":2,`)
}

// connectOlderNode opens the session by which a node of an earlier release advertises its features.
func connectOlderNode(t *testing.T, config *pgx.ConnConfig, features string) {
	t.Helper()
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	if _, err := conn.Exec(t.Context(), "LISTEN xpd_definitions /* "+features+" */"); err != nil {
		t.Fatal(err)
	}
}
