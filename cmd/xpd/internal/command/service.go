package command

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// TokenEnv is the environment variable that holds the token if no token file is given.
const TokenEnv = "XPD_TOKEN"

// ServiceFlags are the common flags of commands that call the cluster's API.
type ServiceFlags struct {
	Timeout time.Duration `default:"30s" placeholder:"DURATION" help:"Maximum time to wait."`
	JSON    bool          `help:"Print the result as JSON."`

	clientflags.Flags `envprefix:"XPD_"`
}

// OpenService returns an API client and its connection, whose Explain method adds hints to access errors.
func OpenService(f clientflags.Flags, s Streams) (*clientflags.Connection, *client.Client, error) {
	conn, err := f.Open(TokenEnv, s.Err)
	if err != nil {
		return nil, nil, err
	}
	c, err := conn.Client(conn.Servers, nil)
	return conn, c, conn.Explain(err)
}

// CallService makes one API call within --timeout, and adds hints to access errors.
func CallService[T any](ctx context.Context, c ServiceFlags, s Streams, call func(context.Context, *client.Client) (T, error)) (out T, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, cl, err := OpenService(c.Flags, s)
	if err != nil {
		return out, err
	}
	note := experiment.NoteOf(ctx)
	note.Impact = new(experiment.Impact)
	if out, err = call(experiment.WithNote(ctx, note), cl); err != nil {
		return out, conn.Explain(err)
	}
	if note.DryRun {
		display.PrintImpact(s.Err, "", *note.Impact)
	}
	return out, nil
}

// PrintWaitReason tells the user that a change is waiting for an SDK lease.
func PrintWaitReason(s Streams, p *client.Problem) {
	fmt.Fprintf(s.Err, "%s (see xpd lease list)\n", strings.TrimSpace(p.Detail))
}
