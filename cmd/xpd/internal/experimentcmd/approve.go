package experimentcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
)

type approveCmd struct {
	Key      string `arg:"" help:"Key of the experiment."`
	Number   int64  `arg:"" optional:"" name:"version" help:"Version that you reviewed, which must be the current version. Omit the version to show the approval status."`
	Reason   string `xor:"how" placeholder:"TEXT" help:"Review comment, recorded with the approval."`
	Withdraw bool   `xor:"how" help:"Withdraw your approval of the current version."`

	command.ServiceFlags
}

// Run approves an experiment, withdraws an approval, or shows the approvals. Approving requires an explicit version,
// because the experiment may have changed since the approver read it.
func (c *approveCmd) Run(ctx context.Context, s command.Streams) error {
	r, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (experiment.Review, error) {
		switch {
		case c.Withdraw:
			return cl.Approvals().Withdraw(ctx, c.Key)
		case c.Number != 0:
			return cl.Approvals().Approve(ctx, c.Key, c.Number, c.Reason)
		}
		return cl.Approvals().Get(ctx, c.Key)
	})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return output.JSON(s.Out, r)
	case r.Domain == "": // No domain requires an approval for this experiment.
		fmt.Fprintf(s.Out, "experiment %s does not require approval\n", c.Key)
		return nil
	}
	// r.Domain is the domain that requires the approval. r.Value names a parameter that this domain protects and that the
	// experiment sets from outside the domain.
	if r.Value != "" {
		fmt.Fprintf(s.Out, "experiment %s sets the parameter %s, for which the domain %s requires approval\n", c.Key, r.Value, r.Domain)
	}
	if r.Guardrail != "" {
		fmt.Fprintln(s.Out, "warning:", output.OneLine(r.Guardrail))
	}
	if r.Rejected {
		printRejections(s.Out, c.Key, r)
		return nil
	}
	approved := false
	// Agreements are the approvals of all versions. An approval has lapsed if its approver can no longer change experiments.
	for _, a := range r.Agreements {
		switch {
		case a.Version != r.Version:
		case a.Lapsed:
			fmt.Fprintf(s.Out, "the approval by %s is no longer valid, because the approver can no longer change experiment %s\n", a.By, c.Key)
		default:
			approved = true
			fmt.Fprintf(s.Out, "%s has approved version %d of %s: another user can now make this version live\n", a.By, a.Version, c.Key)
		}
	}
	if approved {
		return nil
	}
	fmt.Fprintf(s.Out, "nobody has approved version %d of %s\n", r.Version, c.Key)
	for _, change := range r.Changes {
		fmt.Fprintf(s.Out, "  changed since the last version that was approved or running: %s\n", change.Field)
	}
	fmt.Fprintf(s.Out, "to review:  xpd experiment show %s\nto approve: xpd experiment approve %[1]s %d\nto reject:  xpd experiment reject %[1]s %[2]d --comment TEXT\n", c.Key, r.Version)
	return nil
}

type rejectCmd struct {
	Key     string `arg:"" help:"Key of the experiment."`
	Number  int64  `arg:"" name:"version" help:"Version that you reviewed, which must be the current version."`
	Comment string `required:"" placeholder:"TEXT" help:"What the author should change."`

	command.ServiceFlags
}

// Run rejects a version of an experiment.
func (c *rejectCmd) Run(ctx context.Context, s command.Streams) error {
	r, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (experiment.Review, error) {
		return cl.Approvals().Reject(ctx, c.Key, c.Number, c.Comment)
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(s.Out, r)
	}
	printRejections(s.Out, c.Key, r)
	return nil
}

// printRejections prints the rejections of the current version.
func printRejections(w io.Writer, key string, r experiment.Review) {
	for _, rejection := range r.Rejections {
		if rejection.Blocks(r.Version) {
			fmt.Fprintf(w, "%s has rejected version %d of %s:\n%s", output.OneLine(rejection.By), r.Version, key, indentText(rejection.Comment))
		}
	}
	fmt.Fprintln(w, "this version cannot go live unless everyone who rejected it approves it; a new version is reviewed on its own")
}
