package experiment_test

import (
	"errors"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// An approver who saw b shipped to the tested audience has not approved c for everyone.
func TestCheckApproved_coversOnlyTheShippedTreatment(t *testing.T) {
	t.Parallel()
	running := experiment.Experiment{Version: 1, State: experiment.StateRunning, Definition: experiment.Definition{Key: "price", Eligible: `country == "DE"`}}
	shipped := running
	shipped.Version, shipped.State, shipped.Outcome = 2, experiment.StateStopped, experiment.Outcome{Ship: "b", TestedAudience: true}
	versions := []experiment.Version{{Experiment: running}, {Experiment: shipped}}
	for treatment, wantRefused := range map[string]bool{"b": false, "c": true} {
		next := shipped
		next.Version, next.Outcome = 3, experiment.Outcome{Ship: treatment}
		err := experiment.Definitions{}.CheckApproved(experiment.ApprovalRule{Domain: "money"}, versions, next, []experiment.Agreement{{Version: 2}})
		if _, refused := errors.AsType[*experiment.AgreementError](err); refused != wantRefused {
			t.Errorf("shipping %s to everyone: %v, want refused = %t", treatment, err, wantRefused)
		}
	}
}
