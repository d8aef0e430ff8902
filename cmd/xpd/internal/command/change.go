package command

import (
	"context"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
)

// ChangeFlags are the flags of destructive commands that never prompt. A prompt would block existing scripts.
type ChangeFlags struct {
	DryRun bool `help:"Show what would happen, without changing anything."`
	Yes    bool `short:"y" help:"Accepted for consistency. This command never prompts."`
}

// RunDeletion calls remove and prints the result. noun precedes the key in the message.
func RunDeletion(ctx context.Context, c ServiceFlags, s Streams, noun, key string, remove func(context.Context, *client.Client) error) error {
	out, err := CallService(ctx, c, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		return map[string]string{"deleted": key}, remove(ctx, cl)
	})
	switch {
	case err != nil:
		return err
	case experiment.NoteOf(ctx).DryRun:
		return output.DryRun(s.Out, c.JSON, "delete "+noun+" "+key)
	}
	return output.Printf(s.Out, c.JSON, out, "deleted %s %s\n", noun, key)
}
