package web

import "github.com/xpd-platform/xpd/client"

// doneText returns the confirmation message for a value of the query parameter "done".
func doneText(name string) string {
	return map[string]string{
		string(client.Start):     "The experiment has started.",
		string(client.Pause):     "The experiment is paused.",
		string(client.Resume):    "The experiment has resumed.",
		string(client.Stop):      "The experiment has stopped.",
		string(client.Archive):   "The experiment is archived.",
		string(client.SwitchOff): "The experiment is switched off. No unit gets a treatment.",
		string(client.SwitchOn):  "The experiment is switched on again.",
		string(client.NewRun):    "A new run has started.",

		"created":            "The experiment was saved as a draft. No unit is enrolled until you start the experiment.",
		"changed":            "The change was saved.",
		"saved":              "The definition was saved.",
		"deleted":            "The shared metric was deleted. Experiments that use the metric keep their copy.",
		"concluded":          "The conclusion was saved.",
		"conclusion-deleted": "The conclusion was deleted.",
		"flag-deleted":       "The flag was deleted. You can restore it under “Deleted flags”.",
		"segment-deleted":    "The segment was deleted.",
		"proposal-approved":  "The change was approved and applied.",
		"proposal-rejected":  "The proposed change was rejected.",
		"proposal-withdrawn": "The proposed change was withdrawn.",
		"version-approved":   "The version was approved. Another user can now start or continue the experiment.",
		"version-rejected":   "The version was rejected.",
		"proposed":           "The change is waiting for approval, and has no effect yet.",
		"restored":           "The version was restored.",
		"unplaced":           "The experiment was saved as a draft. It is still above the flag's exclusions, so move it down before you start it.",
		"listed":             "The ID list was replaced.",
		"tester":             "The tester gets this treatment from now on.",
		"untester":           "The tester was removed and is an ordinary user again.",
		"excluded":           "The user is now excluded from all reports.",
		"included":           "The user is included in reports again.",
		"switchover":         "The switchover has started. This page shows its progress.",
	}[name]
}

// IsDoneWarning reports whether the confirmation message says that the action is incomplete.
func (f frame) IsDoneWarning() bool { return f.Done == doneText("unplaced") }
