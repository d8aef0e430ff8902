package experimentcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
)

type concludeCmd struct {
	Key    string  `arg:"" help:"Key of the experiment."`
	Text   *string `arg:"" optional:"" help:"Text of the conclusion, or - to read the text from standard input. Omit the text to show the conclusion."`
	Number int     `name:"run" placeholder:"N" help:"Number of the run (default: the latest run)."`
	Delete bool    `help:"Delete the conclusion."`

	command.ServiceFlags
}

// Run writes, shows or deletes the conclusion of a run.
func (c *concludeCmd) Run(ctx context.Context, s command.Streams) error {
	if c.Delete && c.Text != nil {
		return errors.New("--delete cannot be combined with a text: omit the text to delete the conclusion, or omit --delete to replace it")
	}
	if c.Text != nil && *c.Text == "-" {
		const maxBytes = 32 << 10 // more than any valid conclusion has
		text, err := io.ReadAll(io.LimitReader(s.In, maxBytes))
		if err != nil {
			return fmt.Errorf("read the conclusion from standard input: %w", err)
		}
		if len(text) == maxBytes {
			return errors.New("the text on standard input is too long for a conclusion: shorten the text")
		}
		*c.Text = string(text)
	}
	conclusion, err := command.CallService(ctx, c.ServiceFlags, s, c.send)
	switch {
	case err != nil:
		return err
	case c.Delete:
		return output.Printf(s.Out, c.JSON, map[string]int{"deleted": conclusion.Run}, "deleted the conclusion of run %d of %s\n", conclusion.Run, c.Key)
	case c.Text != nil:
		return output.Printf(s.Out, c.JSON, conclusion, "saved the conclusion of run %d of %s\n", conclusion.Run, c.Key)
	}
	written := conclusion.At.Local().Format("2006-01-02 15:04")
	if conclusion.Author != "" {
		written += " by " + output.OneLine(conclusion.Author)
	}
	return output.Printf(s.Out, c.JSON, conclusion, "conclusion of run %d of %s, written %s:\n%s", conclusion.Run, c.Key, written, indentText(conclusion.Text))
}

// send makes the requests of the command. After a deletion, the result has only the number of the run.
func (c *concludeCmd) send(ctx context.Context, cl *client.Client) (experiment.Conclusion, error) {
	run := c.Number
	if run == 0 {
		e, err := cl.Experiment(ctx, c.Key)
		if err != nil {
			return experiment.Conclusion{}, err
		}
		if run = 1; e.Run != nil {
			run = e.Run.No
		}
	}
	switch {
	case c.Delete:
		return experiment.Conclusion{Run: run}, cl.Conclusions().Delete(ctx, c.Key, run)
	case c.Text != nil:
		return cl.Conclusions().Put(ctx, c.Key, run, *c.Text)
	}
	all, err := cl.Conclusions().List(ctx, c.Key)
	if err != nil {
		return experiment.Conclusion{}, err
	}
	if i := slices.IndexFunc(all, func(found experiment.Conclusion) bool { return found.Run == run }); i >= 0 {
		return all[i], nil
	}
	return experiment.Conclusion{}, fmt.Errorf("run %d of %s has no conclusion: when the run has ended, write one with xpd experiment conclude %[2]s TEXT --run %[1]d", run, c.Key)
}

// indentText indents each line of a user's text, and makes the text safe for a terminal.
func indentText(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimRight("  "+output.EscapeControls(strings.TrimRight(line, "\r\n")), " ") + "\n")
	}
	return b.String()
}
