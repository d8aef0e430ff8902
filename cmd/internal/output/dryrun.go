package output

import "io"

// DryRun prints the result of a dry run. action completes the sentence "would …", as in "delete the sink lake".
func DryRun(w io.Writer, asJSON bool, action string) error {
	result := struct {
		DryRun bool   `json:"dry_run"`
		Action string `json:"action"`
	}{true, action}
	return Printf(w, asJSON, result, "Dry run: would %s.\nNothing was changed.\n", action)
}
