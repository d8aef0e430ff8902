package flagcmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// ChangeRequest decides the changes of experiments, segments and domains that affect a guarded flag.
type ChangeRequest struct {
	List    listChangeRequestsCmd   `cmd:"" help:"List the change requests that wait for approval, with their effect on flags."`
	Approve approveChangeRequestCmd `cmd:"" help:"Approve and apply another user's change request."`
	Reject  rejectChangeRequestCmd  `cmd:"" help:"Reject or withdraw a change request."`
}

type listChangeRequestsCmd struct {
	All bool `help:"Also list the latest closed requests."`

	command.ServiceFlags
}

// Run prints the pending requests first.
func (c *listChangeRequestsCmd) Run(ctx context.Context, s command.Streams) error {
	requests, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.ChangeRequest, error) {
		return cl.ChangeRequests().List(ctx)
	})
	if err != nil {
		return err
	}
	requests = slices.DeleteFunc(requests, func(r experiment.ChangeRequest) bool { return !c.All && !r.IsPending() })
	if len(requests) == 0 {
		return output.Printf(s.Out, c.JSON, requests, "no change request is waiting for approval\n")
	}
	return output.Print(s.Out, c.JSON, requests, func(w io.Writer) error {
		for _, r := range requests {
			fmt.Fprintf(w, "change request %d for the %s %s, %s, %s\n", r.ID, r.Kind, r.Key, r.At.Local().Format("2006-01-02 15:04"), describeAuthor(r.Author, r.Reason))
			if !r.IsPending() {
				fmt.Fprintf(w, "    %s %s\n", r.Status, describeAuthor(r.ClosedBy, r.Comment))
			}
			for _, change := range r.Changes {
				fmt.Fprintln(w, "   ", display.FormatChange(change))
			}
			display.PrintImpact(w, "    ", r.Impact)
		}
		return nil
	})
}

func describeAuthor(author, reason string) string {
	if reason == "" {
		return "by " + author
	}
	return "by " + author + ": " + reason
}

// changeRequestOptions are the argument and the options of the commands that decide a change request.
type changeRequestOptions struct {
	ID     int64  `arg:"" help:"ID of the change request."`
	Reason string `placeholder:"TEXT" help:"Comment, recorded with the change request."`

	command.ChangeFlags
	command.ServiceFlags
}

// runDecision calls decide and prints the result. verb and status name the decision, such as "approve" and "approved".
func (c *changeRequestOptions) runDecision(ctx context.Context, s command.Streams, verb, status string, decide func(client.ChangeRequests, context.Context, int64) error) error {
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
	out, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (map[string]int64, error) {
		return map[string]int64{status: c.ID}, decide(cl.ChangeRequests(), ctx, c.ID)
	})
	switch {
	case err != nil:
		return err
	case c.DryRun:
		return output.DryRun(s.Out, c.JSON, fmt.Sprintf("%s change request %d", verb, c.ID))
	}
	return output.Printf(s.Out, c.JSON, out, "%s change request %d\n", status, c.ID)
}

type approveChangeRequestCmd struct{ changeRequestOptions }

// Run approves and applies the request.
func (c *approveChangeRequestCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runDecision(ctx, s, "approve", "approved", client.ChangeRequests.Approve)
}

type rejectChangeRequestCmd struct{ changeRequestOptions }

// Run rejects the request.
func (c *rejectChangeRequestCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runDecision(ctx, s, "reject", "rejected", client.ChangeRequests.Reject)
}
