package api_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/flagoutbox"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

func TestFlags_proposalsLeaveATrace(t *testing.T) {
	t.Parallel()
	const put, closed = "PUT /v1/flags/f", "GET /v1/flags/f/closed-proposals"
	rollout := func(percent, rest string) string {
		return `{"default":false,` + rest + `"rules":[{"value":true,"percent":` + percent + `}]}`
	}
	o := newTeamNode(t)
	o.want(404, "vic", closed, "")
	o.want(200, "ann", put, rollout("10", ""))
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"second_person":true}`)

	o.want(200, "bob", put, rollout("50", ""), `"id":1`)
	o.want(200, "ann", put, rollout("10", `"description":"corrected","tags":["web"],`), `"version":2`, `"proposal":{"id":1`)
	o.want(200, "ann", "POST /v1/flags/f/approve", `{"proposal":1}`, `"description":"corrected"`, `"tags":["web"]`, `"percent":50`)
	o.want(200, "vic", closed, "", `{"proposals":[]}`)

	o.want(200, "bob", put+"?reason=launch", rollout("60", ""))
	o.want(200, "bob", put, rollout("60", "")) // A retry replaces nothing.
	o.want(204, "ann", "DELETE /v1/flags/f/proposal?reason=too+early", "")
	o.want(200, "vic", closed, "", `"reason":"launch"`, `"outcome":"rejected","closed_by":"ann`, `"comment":"too early"`, "true for 60 %")
	o.want(200, "bob", put, rollout("70", ""))
	o.want(200, "ann", put, rollout("80", ""), "replaces the pending proposal by bob")
	o.want(200, "bob", put+"?dry_run=1", rollout("0", ""), "discards the pending proposal by ann")
	o.want(200, "bob", put, rollout("0", ""))
	o.want(200, "bob", put, rollout("90", ""))
	o.want(204, "bob-laptop", "DELETE /v1/flags/f/proposal", "")
	var outcomes []string
	for _, part := range strings.Split(o.want(200, "vic", closed, ""), `"outcome":"`)[1:] {
		outcomes = append(outcomes, strings.Split(part, `"`)[0])
	}
	if diff := cmp.Diff([]string{"withdrawn", "discarded", "replaced", "rejected"}, outcomes); diff != "" {
		t.Errorf("the outcomes differ (-want +got):\n%s", diff)
	}
}

func TestRestore_isAnOrdinaryChange(t *testing.T) {
	t.Parallel()
	const restore = "POST /v1/flags/f/restore"
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/segments/vip", `{"rule":"country == 'DE'"}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"when":"segment('vip')","value":true}]}`)
	o.want(200, "ann", "PUT /v1/segments/vip", `{"rule":"country == 'FR'"}`)
	o.want(200, "ann", "POST /v1/segments/vip/restore?dry_run=1", `{"version":1}`, `"field":"rule"`)
	o.wantFlag("f", `"value":false`)
	o.want(200, "ann", "PUT /v1/segments/vip/units?type=user", "u7\n")
	o.want(412, "ann", "POST /v1/segments/vip/restore 2", `{"version":1}`)
	o.want(200, "ann", "POST /v1/segments/vip/restore 3", `{"version":1}`, `"version":4`, "is not restored")
	o.wantFlag("f", `"value":true`)

	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	o.want(422, "ann", restore, `{"version":9}`, "ends with version 2")
	o.want(403, "olga", restore, `{"version":1}`)
	o.want(412, "ann", restore+" 1", `{"version":1}`)
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"second_person":true}`)
	o.want(200, "bob", restore+"?reason=undo", `{"version":1}`, `"version":2`, `"reason":"restored version 1: undo"`)
	o.wantFlag("f", `"value":false`)
	o.want(200, "ann", "POST /v1/flags/f/approve", `{"proposal":1}`)
	o.wantFlag("f", `"value":true`)

	o.want(200, "ann", "POST /v1/flags/f/switch-off", "")
	o.want(200, "ann", restore, `{"version":1}`, `"switched_off":true`, "stays switched off")
}

func TestFlags_queueNotifications(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	wantQueued := func(accept bool, texts ...string) {
		t.Helper()
		var got []flagoutbox.Entry
		if err := flagoutbox.Drain(t.Context(), pgtest.DB{Pool: o.pool}, func(e []flagoutbox.Entry) bool { got = e; return accept }); err != nil {
			t.Fatal(err)
		}
		if len(got) != len(texts) {
			t.Fatalf("want %q, got %v", texts, got)
		}
		for i, e := range got {
			if !strings.Contains(string(e.Kind)+": "+e.Summary, texts[i]) {
				t.Errorf("want %q, got %v", texts[i], e)
			}
		}
	}
	o.want(200, "ann", "PUT /v1/flags/f?dry_run=1", `{"default":1}`)
	wantQueued(true)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":1}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":1}`)
	wantQueued(false, "changed: flag f was created by ann")
	wantQueued(true, "changed: flag f was created by ann")
	o.want(200, "ann", "PUT /v1/flags/f?reason=cheaper", `{"default":2}`)
	o.want(200, "bob", "POST /v1/flags/f/switch-off", "")
	o.want(200, "bob", "POST /v1/flags/f/switch-on", "")
	wantQueued(true, "(cheaper): default: 1 → 2", "switched_off: flag f was switched off by bob", "changed: flag f was switched on")
	o.want(200, "ann", "PUT /v1/domains/everyone", `{"second_person":true}`)
	o.want(200, "bob", "PUT /v1/flags/f", `{"default":3}`)
	o.want(204, "boss", "DELETE /v1/flags/f", "")
	wantQueued(true, "proposed: a change of the flag f was proposed by bob", "that bob proposed for the flag f was discarded", "flag f was deleted by boss")
}

func TestShip_withAnOutdatedVersionChangesNothing(t *testing.T) {
	t.Parallel()
	const ship, half = "POST /v1/experiments/e/ship 2", `{"treatment":"new","percent":50}`
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`)
	o.createDraft("ann", "e", "", "", "")
	o.want(200, "ann", "POST /v1/experiments/e/start", "")
	o.want(200, "ann", ship, half, `"version":3`)
	o.want(412, "bob", ship, `{"treatment":"new","percent":100}`)
	o.want(200, "ann", ship, half, `"version":3`)
	o.want(200, "bob", "PUT /v1/flags/price", `{"default":0,"rules":[{"experiment":"e","value":1,"percent":0}]}`)
	o.want(412, "ann", ship, half)
	o.wantFlag("price", `"value":0`)
}
