package web

import "github.com/xpd-platform/xpd/client"

// doneText returns the confirmation message for a value of the query parameter "done".
func doneText(name string) string {
	switch name {
	case string(client.Start):
		return "The experiment has started."
	case string(client.Pause):
		return "The experiment is paused."
	case string(client.Resume):
		return "The experiment has resumed."
	case string(client.Stop):
		return "The experiment has stopped."
	case string(client.Archive):
		return "The experiment is archived."
	case string(client.SwitchOff):
		return "The experiment is switched off. No unit gets a treatment."
	case string(client.SwitchOn):
		return "The experiment is switched on again."
	case string(client.NewRun):
		return "A new run has started."
	case "created":
		return "The experiment was saved as a draft. No unit is enrolled until you start the experiment."
	case "changed":
		return "The change was saved."
	case "saved":
		return "The definition was saved."
	case "deleted":
		return "The shared metric was deleted. Experiments that use the metric keep their copy."
	case "concluded":
		return "The conclusion was saved."
	case "conclusion-deleted":
		return "The conclusion was deleted."
	case "flag-deleted":
		return "The flag was deleted. To restore the flag, open its previous URL."
	case "segment-deleted":
		return "The segment was deleted."
	case "proposal-approved":
		return "The change was approved and applied."
	case "proposal-rejected":
		return "The proposed change was rejected."
	case "proposed":
		return "The change is waiting for approval, and has no effect yet."
	case "restored":
		return "The version was restored."
	case "unplaced":
		return "The experiment was saved as a draft. It is still above the flag's exclusions, so move it down before you start it."
	case "listed":
		return "The ID list was replaced."
	case "tester":
		return "The tester gets this treatment from now on."
	case "untester":
		return "The tester was removed and is an ordinary user again."
	case "excluded":
		return "The user is now excluded from all reports."
	case "included":
		return "The user is included in reports again."
	case "switchover":
		return "The switchover has started. This page shows its progress."
	}
	return ""
}
