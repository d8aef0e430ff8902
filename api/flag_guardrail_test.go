package api_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/autopause"
)

func TestChangeRequest_namesTheGuardrailThatItOverrules(t *testing.T) {
	t.Parallel()
	const again = "this guardrail will not act on this treatment again in this run"
	harm := autopause.Harm{Metric: "errors", Treatment: "on"}.String()
	for _, c := range []struct {
		stop       experiment.Step
		undo, want string
	}{
		{experiment.Step{SwitchOff: true}, "/switch-on", "a guardrail switched the experiment off, because " + harm},
		{experiment.Step{To: experiment.StatePaused}, "/resume", "a guardrail paused the experiment, because " + harm},
	} {
		o := newChatNode(t, "")
		o.guardEverything()
		stopAs := func(author string) {
			e, err := o.Store.Experiment(t.Context(), "chat_test")
			testkit.NoError(t, err)
			_, err = o.Store.StepExperiment(experiment.WithNote(t.Context(), experiment.Note{Author: author, Reason: harm}), e.Key, c.stop, e.Version)
			testkit.NoError(t, err)
		}
		stopAs(autopause.Author)
		o.want(200, "ann", "PATCH"+chatExperiment, `{"description":"A later version"}`)
		o.want(200, "bob", "GET"+chatExperiment+"/agreement", "", c.want, again)
		o.want(409, "ann", "POST"+chatExperiment+c.undo, "", "change request 1")
		o.want(200, "bob", "GET /v1/change-requests", "", c.want, again)
		o.want(200, "bob", "POST /v1/change-requests/1/approve", "")

		stopAs("ann (experimenter)")
		if body := o.want(200, "ann", "POST"+chatExperiment+c.undo+"?dry_run=1", "", `"impact"`); strings.Contains(body, again) {
			t.Errorf("a user's stop counts as a guardrail's: %s", body)
		}
	}
}
