package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const applyRoute, previewRoute = "POST /v1/apply", "POST /v1/apply?dry_run=1"

// exportOfFlag returns a request with the exported flag f, whose only rule has the given percentage. more has further fields.
func exportOfFlag(percent int, more string) string {
	return fmt.Sprintf(`{%s "exported":["flag f"],"flags":[{"key":"f","owner":"Team A","default":false,"rules":[{"value":true,"percent":%d}]}]}`, more, percent)
}

func (o teamNode) setPercent(percent int) {
	o.t.Helper()
	o.want(200, "bob", "PUT /v1/flags/f?reason=errors", fmt.Sprintf(`{"owner":"Team A","default":false,"rules":[{"value":true,"percent":%d}]}`, percent))
}

func TestApply_previewSeesEarlierSteps(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	const segment = `{"segments":[{"key":"blocked"}],"flags":[{"key":"f",`
	o.want(200, "ann", previewRoute, segment+`"default":false,"rules":[{"when":"!segment(\"blocked\")","value":true}]}]}`,
		`"from":false,"to":true`, "includes and excludes nobody")
	o.want(200, "ann", previewRoute, `{"layers":[{"key":"new","unit_type":"user"}],"experiments":[{"key":"e","layer":"new","state":"running",
		"slots":[{"from":0,"to":10000}],"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":1,"values":{"f":true}}]}]}`,
		"start experiment e", `"from":false,"to":true`)
	o.want(404, "ann", "GET /v1/layers/new", "")

	o.want(422, "ann", applyRoute, segment+`"default":"text"}]}`, "nothing was changed", "change flag f")
	o.want(404, "ann", "GET /v1/segments/blocked", "")
	o.want(422, "ann", applyRoute, `{"segments":[{"key":"a"},{"key":"a"}]}`, "segments[1].key", "declared twice")
}

func TestApply_keepsTheRightsOfEachRoute(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(403, "web", previewRoute, `{}`)
	o.want(403, "vic", applyRoute, exportOfFlag(50, ""), "may not change flags")
	o.want(403, "olga", applyRoute, exportOfFlag(50, `"segments":[{"key":"g"}],`), "may not change segments")
	o.want(403, "olga", applyRoute, `{"flags":[{"key":"other","default":1}]}`)
	o.want(200, "olga", applyRoute, exportOfFlag(50, ""), `"applied"`)

	// A viewer must not move the base of the merge, or the next apply would undo the rollback.
	o.setPercent(0)
	o.want(200, "vic", applyRoute, exportOfFlag(0, ""), `"steps":[]`)
	o.want(200, "ann", applyRoute, exportOfFlag(50, ""), `"steps":[]`, `"kept"`)
}

func TestApply_conflicts(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, exportOfFlag(50, ""))
	o.setPercent(0)
	o.want(409, "ann", applyRoute, exportOfFlag(80, ""), "merge-conflict", "flag f: rule 1: changed here by bob at", "(errors)")
	o.want(200, "ann", applyRoute, exportOfFlag(80, `"prefer":"cluster",`), `"steps":[]`)
	o.want(200, "ann", applyRoute, exportOfFlag(80, ""), `"steps":[]`, `"kept"`)
	o.want(200, "ann", applyRoute, exportOfFlag(100, `"prefer":"file",`), "replaces: rule 1")
	o.wantFlag("f", `"value":true`)

	o.want(204, "bob", "DELETE /v1/flags/f?force=1&reason=unused", "")
	o.want(200, "ann", applyRoute, exportOfFlag(100, ""), `"steps":[]`, `"cluster":"deleted"`, `"reason":"unused"`)
	handWritten := strings.Replace(exportOfFlag(100, "%s"), `"exported":["flag f"],`, "", 1)
	o.want(200, "ann", applyRoute, fmt.Sprintf(handWritten, `"merge":true,`), `"steps":[]`)
	o.want(200, "ann", applyRoute, fmt.Sprintf(handWritten, ""), "create flag f", "add --merge")
}

func TestApply_approvals(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, exportOfFlag(10, ""))
	o.guardEverything()
	o.want(200, "ann", previewRoute, exportOfFlag(50, ""), `"waiting"`, `"approval_domain":"everyone"`)
	o.want(200, "ann", applyRoute, exportOfFlag(50, ""), `"waiting"`)
	o.want(200, "ann", applyRoute, exportOfFlag(50, ""), `"waiting"`)
	proposal := testkit.Must(o.Store.Flags().Get(t.Context(), "f"))(t).Proposal
	o.want(200, "bob", "POST /v1/flags/f/approve", fmt.Sprintf(`{"proposal":%d}`, proposal.ID))

	// The rollback restores the percentage of the last apply that needed no approval.
	o.setPercent(10)
	o.want(200, "ann", applyRoute, exportOfFlag(50, ""), `"steps":[]`, `"kept"`)
}

func TestApply_confirmsOnlyThePreview(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	confirmPreview := func() string {
		var preview wire.ApplyResult
		testkit.NoError(t, json.Unmarshal([]byte(o.want(200, "ann", previewRoute, exportOfFlag(50, ""))), &preview))
		return exportOfFlag(50, `"id":"7d0ad1ac-6c4d-4a4e-8a57-0c1f0a0f6f11","expect":"`+preview.Digest+`",`)
	}
	request := confirmPreview()
	o.setPercent(20)
	o.want(412, "ann", applyRoute, request, "has changed since the preview")

	request = confirmPreview()
	first := o.want(200, "ann", applyRoute, request, "change flag f")
	o.setPercent(0)
	if repeated := o.want(200, "ann", applyRoute, request); repeated != first {
		t.Errorf("a repeated request returns %s, want %s", repeated, first)
	}
	o.wantFlag("f", `"value":false`)
}

func TestChangeTogether_blocksNeitherEnrollmentNorAKillSwitch(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	switchedOff, attempts := make(chan error, 1), 0
	err := o.Store.ChangeTogether(t.Context(), func(ctx context.Context, set *pgstore.ChangeSet) error {
		if attempts++; attempts == 1 {
			if decisions, err := o.Store.Treatments(ctx, experiment.Unit{Type: "user", ID: "new"}, []string{"test"}); err != nil || decisions[0].Treatment == "" {
				return errors.Join(err, errors.New("the unit was not enrolled"))
			}
			go func() {
				_, err := o.Store.Flags().SetKillSwitch(ctx, "f", true)
				switchedOff <- err
			}()
		}
		for { // The first attempt ends only by giving way.
			if _, err := set.Store.PutSegment(ctx, experiment.Segment{Key: "g"}, 0); err != nil || attempts > 1 {
				return err
			}
		}
	})
	testkit.NoError(t, err)
	testkit.NoError(t, <-switchedOff)
	o.want(200, "ann", "GET /v1/segments/g", "")
}

// A file can bring the rule that ships a treatment to a cluster where the experiment is still a draft.
func TestApply_draftStartsInPlaceOfAPromotedShippedRule(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.want(200, "ann", applyRoute, `{"flags":[{"key":"f","default":false,"rules":[{"value":false},{"experiment":"test","value":true}]}]}`)
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	o.want(200, "ann", "GET /v1/flags/f", "", `{"experiment":"test"}]`)
	o.wantFlag("f", `"value":false`)
}

func TestApply_leavesAnEndedExperimentAlone(t *testing.T) {
	t.Parallel()
	const export = `{"exported":["experiment e","metric m"],"layers":[{"key":"l","unit_type":"user"}],"metrics":[{"key":"m","kind":"count","event":"%s"}],
		"experiments":[{"key":"e","name":"%[1]s","layer":"l","metrics":[{"key":"m","shared":true}],
		"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":1}]}]}`
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "view"))
	o.want(200, "bob", "POST /v1/experiments/e/archive", "")
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "click"), "change metric m", `"cluster":"archived"`, `"author":"bob`)
	o.want(200, "ann", "GET /v1/experiments/e", "", `"name":"view"`)
}

func TestApply_withdrawsWhatTheFilesHaveTakenBack(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	withSegment := func(percent int, rule, more string) string {
		return fmt.Sprintf(`{%s "merge":true,"segments":[{"key":"g","rule":%q}],
			"flags":[{"key":"f","default":false,"rules":[{"when":"segment('g')","value":true,"percent":%d}]}]}`, more, rule, percent)
	}
	o.want(200, "ann", applyRoute, withSegment(10, "age > 50", ""))
	o.guardEverything()
	o.want(200, "ann", applyRoute, withSegment(100, "age > 5", ""), `"waiting"`)
	o.want(200, "ann", applyRoute, withSegment(10, "age > 50", ""), "withdraw the waiting change of flag f")
	o.want(200, "ann", applyRoute, withSegment(10, "age > 5", ""), `"waiting"`)
	o.want(200, "ann", applyRoute, withSegment(10, "age > 50", ""), "withdraw the waiting change of segment g")
	if body := o.want(200, "ann", "GET /v1/change-requests", "") + o.want(200, "ann", "GET /v1/flags/f", ""); strings.Contains(body, `"pending"`) || strings.Contains(body, `"proposal"`) {
		t.Errorf("a change is still waiting: %s", body)
	}

	// A resolved conflict stays resolved while its change is waiting.
	o.want(200, "bob", "PUT /v1/flags/f", `{"default":false,"rules":[{"when":"segment('g')","value":true,"percent":0}]}`)
	o.want(409, "ann", applyRoute, withSegment(50, "age > 50", ""))
	o.want(200, "ann", applyRoute, withSegment(50, "age > 50", `"prefer":"file",`), `"waiting"`)
	o.want(200, "ann", applyRoute, withSegment(50, "age > 50", ""), `"waiting"`)
}

func TestApply_conflictsWithoutAChangeOfTheSamePart(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "bob", "PUT /v1/flags/f", `{"owner":"Team A","default":false,"rules":[{"when":"staff","value":false},{"value":true}]}`)
	o.want(409, "ann", applyRoute, exportOfFlag(100, ""), "flag f: rule 1")

	const unused, used = `{"merge":true,"segments":[{"key":"g"}]}`, `{%s"segments":[{"key":"g"},{"key":"h","rule":"segment(\"g\")"}]}`
	o.want(200, "ann", applyRoute, unused)
	o.want(204, "bob", "DELETE /v1/segments/g", "")
	o.want(200, "ann", applyRoute, unused, `"steps":[]`)
	o.want(409, "ann", applyRoute, fmt.Sprintf(used, `"merge":true,`), "needed by the segment h")
	o.want(200, "ann", applyRoute, fmt.Sprintf(used, `"prefer":"file",`), "create segment g")
}

// Staging makes its winner the default, although production has decided against that value outside the flag's rules.
func TestApply_conflictsWithKillSwitchesAndOutcomes(t *testing.T) {
	t.Parallel()
	const export = `{%s "exported":["flag f"],"flags":[{"key":"f","default":%t}]}`
	for request, c := range map[string]struct{ body, want string }{
		"POST /v1/flags/f/switch-off":          {"", "switched off"},
		"POST /v1/experiments/test/switch-off": {"", "a change of the experiment test has stopped"},
		"POST /v1/experiments/test/stop":       {"{}", "from giving true"},
		"POST /v1/experiments/test/ship":       {`{"treatment":"new","percent":0}`, "from giving true"},
	} {
		o := newTeamNode(t)
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", false))
		o.createExperimentOn("ann", "test", "", "f", "false", "true")
		o.want(200, "ann", "POST /v1/experiments/test/start", "")
		o.want(200, "bob", request, c.body)
		o.want(409, "ann", applyRoute, fmt.Sprintf(export, "", true), "changed here by bob", c.want)
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, `"prefer":"cluster",`, true), `"steps":[]`)
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", true), `"steps":[]`)
	}
}

func TestApply_mergesAnExperiment(t *testing.T) {
	t.Parallel()
	const export = `{%s "merge":true,"layers":[{"key":"l","unit_type":"user"}],"flags":[{"key":"f","default":false,"rules":[%s{"experiment":"e"}]}],
		"experiments":[{"key":"e","layer":"l","slots":[{"from":0,"to":10000}],
		"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":%d,"values":{"f":true}}]}]}`
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/metrics/returns", `{"kind":"count","event":"return","default":true,"guardrail":true}`)
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", "", 1))
	if body := o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", "", 1), `"steps":[]`); strings.Contains(body, "kept") {
		t.Errorf("the default metrics count as changes of the cluster: %s", body)
	}
	o.want(200, "bob", "PATCH /v1/experiments/e", `{"treatments":[{"key":"a","control":true,"weight":9},{"key":"b","weight":1,"values":{"f":true}}]}`)
	o.want(409, "ann", applyRoute, fmt.Sprintf(export, "", "", 9), "the traffic split: changed here by bob")
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, `"prefer":"cluster",`, "", 9), `"steps":[]`)

	o.want(200, "bob", "POST /v1/experiments/e/start", "")
	excluding := fmt.Sprintf(export, "", `{"when":"staff","value":false},`, 9)
	o.want(409, "ann", applyRoute, excluding, "/problems/bias", "biases the experiment e")
	o.want(200, "ann", applyRoute+"?accept_bias=1", excluding, "change flag f")
}

func TestApply_countsANewTreatmentAsAChangeOfTheSplit(t *testing.T) {
	t.Parallel()
	const export = `{%s "merge":true,"experiments":[{"key":"e","treatments":[{"key":"a"},{"key":"b"}%s]}]}`
	for prefer, want := range map[string]string{"cluster": "[90 10 0]", "file": "[1 1 1]"} {
		o := newTeamNode(t)
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", ""))
		o.want(200, "bob", "PATCH /v1/experiments/e", `{"treatments":[{"key":"a","control":true,"weight":90},{"key":"b","weight":10}]}`)
		o.want(409, "ann", applyRoute, fmt.Sprintf(export, "", `,{"key":"c"}`), "the traffic split: changed here by bob")
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, `"prefer":"`+prefer+`",`, `,{"key":"c"}`))
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", `,{"key":"c"}`), `"steps":[]`)
		var e struct{ Treatments []struct{ Weight int } }
		testkit.NoError(t, json.Unmarshal([]byte(o.want(200, "ann", "GET /v1/experiments/e", "")), &e))
		if got := strings.NewReplacer("{", "", "}", "").Replace(fmt.Sprint(e.Treatments)); got != want {
			t.Errorf("with a preference for the %s, the weights are %s, want %s", prefer, got, want)
		}
	}
}

func TestApply_waitingFlag(t *testing.T) {
	t.Parallel()
	o := newTeamNode(t)
	o.want(200, "ann", "PUT /v1/flags/f", `{"default":false}`)
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.guardEverything()
	request := fmt.Sprintf(`{"flags":[{"key":"f","default":false,"rules":[{"when":"staff","value":true,"schedule":[{"at":%q,"percent":50}]},{"experiment":"test"}]}]}`,
		time.Now().Add(time.Hour).Format(time.RFC3339))
	o.want(200, "ann", applyRoute, request, `"waiting"`)
	o.want(200, "bob", "PUT /v1/experiments/test/agreement 1", "")
	o.want(200, "ann", "POST /v1/experiments/test/start?dry_run=1", "", "is only proposed")

	o.clockOffset.Store(int64(2 * time.Hour)) // The proposal can no longer be approved, so the next apply renews it.
	o.want(200, "ann", applyRoute, request, `"waiting"`)
	o.want(200, "bob", "POST /v1/flags/f/approve", fmt.Sprintf(`{"proposal":%d}`, testkit.Must(o.Store.Flags().Get(t.Context(), "f"))(t).Proposal.ID))
}

func TestApply_remembersAResolvedConflictAfterTheApproval(t *testing.T) {
	t.Parallel()
	const flag = `{"key":"f","default":false,"rules":[{"when":"country == 'DE'","value":true,"percent":%d},{"when":"country == 'AT'","value":true,"percent":%d}]}`
	request := func(more string, percent int) string {
		return fmt.Sprintf(`{%s "merge":true,"flags":[`+flag+`]}`, more, percent, percent)
	}
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, request("", 10))
	o.want(200, "bob", "PUT /v1/flags/f", fmt.Sprintf(flag, 0, 10))
	o.guardEverything()
	o.want(200, "ann", applyRoute, request(`"prefer":"cluster",`, 50), `"waiting"`)
	o.want(200, "bob", "POST /v1/flags/f/approve", fmt.Sprintf(`{"proposal":%d}`, testkit.Must(o.Store.Flags().Get(t.Context(), "f"))(t).Proposal.ID))
	o.want(200, "ann", applyRoute, request("", 50), `"steps":[]`, `"kept"`)
}

func TestApply_waitingChangeCannotUndoALaterDecision(t *testing.T) {
	t.Parallel()
	const export = `{%s "exported":["flag f"],"flags":[{"key":"f","default":%t}]}`
	for request, body := range map[string]string{"POST /v1/flags/f/switch-off": "", "POST /v1/experiments/test/stop": "{}"} {
		o := newTeamNode(t)
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", false))
		o.createExperimentOn("ann", "test", "", "f", "false", "true")
		o.want(200, "ann", "POST /v1/experiments/test/start", "")
		o.guardEverything()
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", true), `"waiting"`)
		o.want(200, "bob", request+"?reason=errors", body)
		o.want(200, "bob", "GET /v1/flags/f", "", "undoes a decision by bob")
		approval := fmt.Sprintf(`{"proposal":%d}`, testkit.Must(o.Store.Flags().Get(t.Context(), "f"))(t).Proposal.ID)
		o.want(409, "bob", "POST /v1/flags/f/approve", approval, "a decision by bob", "(errors)")
		o.want(409, "ann", applyRoute, fmt.Sprintf(export, "", true), "changed here by bob")
		o.want(200, "ann", applyRoute, fmt.Sprintf(export, `"prefer":"cluster",`, true), "withdraw the waiting change of flag f")
	}
}

func TestApply_namesAnEarlierRejection(t *testing.T) {
	t.Parallel()
	const export = `{"merge":true,"segments":[{"key":"g","rule":%q}],
		"flags":[{"key":"f","default":false,"rules":[{"when":"segment('g')","value":true,"percent":%d}]}]}`
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "age > 50", 10))
	o.guardEverything()
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "age > 50", 20), `"waiting"`)
	o.want(204, "bob", "DELETE /v1/flags/f/proposal?reason=load", "")
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "age > 50", 20), "the same change was rejected by bob", "(load)")
	o.want(200, "bob", "GET /v1/flags/f", "", "the same change was rejected by bob")

	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "age > 5", 10), `"waiting"`)
	id := testkit.Must(o.Store.Impacts().ListRequests(t.Context()))(t)[0].ID
	o.want(204, "bob", fmt.Sprintf("POST /v1/change-requests/%d/reject?reason=legal", id), "")
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "age > 5", 10), "the same change was rejected by bob", "(legal)")
	o.want(200, "bob", "GET /v1/change-requests", "", "the same change was rejected by bob")
}

func TestApply_warnsOfTheEndOfAnApproval(t *testing.T) {
	t.Parallel()
	const file = `{"layers":[{"key":"l","unit_type":"user"}],"experiments":[{"key":"e","layer":"l",
		"treatments":[{"key":"a","control":true,"weight":1},{"key":"b","weight":%d}]}]}`
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, fmt.Sprintf(file, 1))
	o.guardEverything()
	o.want(200, "bob", "PUT /v1/experiments/e/agreement 1", "")
	o.want(200, "ann", previewRoute, fmt.Sprintf(file, 2), "ends the experiment's approval")
}

func TestApply_namesWhoCausedAKeptDifference(t *testing.T) {
	t.Parallel()
	const export = `{%s "exported":["flag f"],"flags":[{"key":"f","default":%t,"rules":[%s]}]}`
	o := newTeamNode(t)
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", false, `{"experiment":"test"}`))
	o.createExperimentOn("ann", "test", "", "f", "false", "true")
	o.want(200, "ann", "POST /v1/experiments/test/start", "")
	o.want(200, "bob", "POST /v1/experiments/test/stop", "{}")
	o.want(200, "ann", applyRoute, fmt.Sprintf(export, `"prefer":"cluster",`, true, ""))
	if body := o.want(200, "ann", applyRoute, fmt.Sprintf(export, "", true, ""), `"part":"default"`, `"author":"bob`); strings.Contains(body, `"ann`) {
		t.Errorf("the result blames the earlier apply: %s", body)
	}
}
