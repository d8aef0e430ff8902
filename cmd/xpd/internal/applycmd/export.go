package applycmd

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/internal/definitions"
	"github.com/xpd-platform/xpd/internal/words"
)

// Export writes a cluster's definitions as files for xpd apply.
type Export struct {
	Dir     string   `arg:"" placeholder:"DIR" help:"Directory for the files, which is created if necessary."`
	Include []string `placeholder:"KEY" help:"Also export this flag or experiment, which would be skipped because of its state. Repeatable."`
	DryRun  bool     `help:"Show the changes without writing files. Exits with 2 if there are changes."`

	command.ServiceFlags
}

// Run updates the directory, and prints the changed files and what the files omit.
func (c *Export) Run(ctx context.Context, s command.Streams) error {
	result, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (definitions.Result, error) {
		return definitions.Export(ctx, cl, definitions.Options{Dir: c.Dir, Include: c.Include, DryRun: c.DryRun})
	})
	if err != nil {
		return err
	}
	err = output.Print(s.Out, c.JSON, result, func(w io.Writer) error { return c.writeResult(w, result) })
	if err == nil && c.DryRun && len(result.Changes) > 0 {
		return command.ExitError{Code: command.ExitChanges}
	}
	return err
}

func (c *Export) writeResult(w io.Writer, result definitions.Result) error {
	for _, change := range result.Changes {
		fmt.Fprintln(w, change.Action, output.OneLine(filepath.Join(c.Dir, change.Path)))
	}
	for _, note := range result.Skipped {
		fmt.Fprintln(w, "skipped:", output.OneLine(note.Object+": "+note.Text))
	}
	for _, note := range result.Warnings {
		fmt.Fprintln(w, "warning:", output.OneLine(note.Object+": "+note.Text))
	}
	summary := "Exported %s, and changed %s.\n"
	if c.DryRun {
		summary = "Dry run: the export has %s, and would change %s.\n"
	}
	fmt.Fprintf(w, summary, words.CountNoun(result.Exported, "definition"), words.CountNoun(len(result.Changes), "file"))
	if len(result.Skipped) > 0 {
		fmt.Fprintln(w, "To export a flag or an experiment regardless of its state, add --include KEY.")
	}
	_, err := fmt.Fprintln(w, "Never exported: experiment states, kill switches, salts, testers, excluded units, ID lists, approvals and version numbers.")
	return err
}
