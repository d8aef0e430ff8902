package api_test

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/api"
)

// newRewindableNode returns a node and its rewind mark. Two nodes that have received the same requests, and then get different
// marks, are like the lost history and the new history of one cluster.
func newRewindableNode(t *testing.T) (teamNode, *atomic.Int64) {
	t.Helper()
	mark := new(atomic.Int64)
	return newTeamNode(t, func(o *api.Options) { o.RewindMark = mark.Load }), mark
}

func TestRewind_noVersionIsUsedTwice(t *testing.T) {
	t.Parallel()
	edits := []struct{ object, request, body string }{
		{"experiment", "PATCH /v1/experiments/e", `{"description":"%d"}`},
		{"flag", "PUT /v1/flags/f", `{"default":%d}`},
		{"segment", "PUT /v1/segments/s", `{"rule":"age > %d"}`},
		{"segment", "PUT /v1/segments/s/units?type=user", "u%d\n"},
		{"new segment", "PUT /v1/segments/new", `{"rule":"age > %d"}`},
		{"domain", "PUT /v1/domains/d", `{"slots":[{"from":0,"to":100}],"description":"%d"}`},
		{"root domain", "PUT /v1/domains/everyone", `{"description":"%d"}`},
		{"metric", "PUT /v1/metrics/m", `{"kind":"conversion","event":"e%d"}`},
	}
	random, used := rand.New(rand.NewPCG(1, 2)), map[string]bool{}
	for _, marks := range [][]int64{{0}, {2, 3}, {4, 106}} {
		o, mark := newRewindableNode(t)
		o.createDraft("ann", "e", "", "", "")
		o.want(200, "ann", "PUT /v1/segments/s", `{"rule":"true"}`)
		latest := map[string]int64{}
		for _, m := range marks {
			mark.Store(m)
			for _, i := range random.Perm(2 * len(edits)) {
				e := edits[i/2]
				got := decodeJSON[struct{ Version int64 }](t, o.want(200, "ann", e.request, fmt.Sprintf(e.body, random.Int32())))
				name := fmt.Sprint("version ", got.Version, " of the ", e.object)
				if used[name] || got.Version <= latest[e.object] {
					t.Errorf("mark %d: %s follows version %d; used before: %t", m, name, latest[e.object], used[name])
				}
				used[name], latest[e.object] = true, got.Version
			}
		}
	}
}

func TestRewind_approvalsOfLostChangesAreRefused(t *testing.T) {
	t.Parallel()
	o, mark := newRewindableNode(t)
	o.want(200, "ann", "PUT /v1/segments/vip", `{"rule":"age > 1"}`)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false,"rules":[{"when":"segment('vip')","value":true}]}`)
	o.guardEverything()
	mark.Store(102)
	o.createDraft("ann", "e", "", "", "")
	o.want(200, "ann", "PUT /v1/flags/g", `{"default":true}`)
	o.want(409, "ann", "PUT /v1/segments/vip", `{"rule":"true"}`)

	o.want(412, "bob", "PUT /v1/experiments/e/agreement 1", "")
	o.want(409, "bob", "POST /v1/flags/g/approve", `{"proposal":1}`, "review the flag again")
	o.want(404, "bob", "POST /v1/change-requests/1/approve", "")

	o.want(200, "bob", "PUT /v1/experiments/e/agreement 1020001", "")
	o.want(200, "ann", "POST /v1/experiments/e/start", "")
	o.want(200, "bob", "POST /v1/flags/g/approve", `{"proposal":1020001}`)
	o.want(200, "bob", "POST /v1/change-requests/1020001/approve", "")
}

func TestRewind_retriesSucceedAcrossTheGap(t *testing.T) {
	t.Parallel()
	o, mark := newRewindableNode(t)
	o.want(200, "ann", "PUT /v1/flags/price", `{"default":0}`)
	o.createDraft("ann", "e", "", "", "")
	for i, step := range []struct{ request, body, want string }{
		{"PUT /v1/experiments/e 1", definitionOf("e", "Team A", ""), `"version":10002`},
		{"POST /v1/experiments/e/start 10002", "", `"version":20003`},
		{"POST /v1/experiments/e/new-run 20003", "", `"version":30004`},
		{"POST /v1/experiments/e/ship 30004", `{"treatment":"new"}`, `"version":40005`},
	} {
		mark.Store(int64(i + 1))
		for range 2 {
			o.want(200, "ann", step.request, step.body, step.want)
		}
	}
}
