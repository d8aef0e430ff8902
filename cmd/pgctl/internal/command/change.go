package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ReasonFlag adds --reason to a command that changes the cluster.
type ReasonFlag struct {
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the cluster's audit log."`
}

// NoConfirmFlag adds a hidden -y to a harmless command that never prompts, because scripts pass -y to every change.
type NoConfirmFlag struct {
	Yes bool `short:"y" hidden:"" help:"Accepted for consistency. This command never prompts."`
}

// CurrentOperator returns the name of the OS user, for the cluster history. Under sudo, that is the user who ran sudo.
// It drops all characters except ASCII letters and digits.
func CurrentOperator() string {
	name := os.Getenv("SUDO_USER")
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
	}
	keep := func(r rune) rune {
		isDigit := '0' <= r && r <= '9'
		isLetter := 'A' <= r && r <= 'Z' || 'a' <= r && r <= 'z'
		if !isDigit && !isLetter {
			return -1
		}
		return r
	}
	return strings.Map(keep, name)
}

// ErrAborted means that the user did not confirm the action.
var ErrAborted = errors.New("not confirmed, so nothing was changed (use -y to skip the prompt)")

// Prompt prints a question and returns the trimmed answer. It returns "" if the input ends before a newline or if ctx
// ends. --timeout does not apply.
func (e *Env) Prompt(ctx context.Context, format string, args ...any) string {
	fmt.Fprintf(e.Err, format, args...)
	answer := make(chan string, 1)
	// A terminal read cannot be canceled. After an interrupt, this goroutine ends when pgctl exits.
	go func() {
		line, err := bufio.NewReader(e.In).ReadString('\n')
		if err != nil {
			line = ""
		}
		answer <- line
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(e.Err)
		return ""
	case line := <-answer:
		if line == "" {
			fmt.Fprintln(e.Err)
		}
		return strings.TrimSpace(line)
	}
}

// Confirm asks a yes-or-no question and returns ErrAborted unless the answer is yes.
func (e *Env) Confirm(ctx context.Context, format string, args ...any) error {
	switch strings.ToLower(e.Prompt(ctx, format+" [y/N] ", args...)) {
	case "y", "yes":
		return nil
	}
	return ErrAborted
}

// Print writes v as JSON with --json, and writes text otherwise.
func (e *Env) Print(v any, text string) error {
	return output.Printf(e.Out, e.JSON, v, "%s", text)
}

// PollCluster polls the cluster status until check reports done; see PollUntil.
func (e *Env) PollCluster(ctx context.Context, goal string, check func(client.Cluster) (done bool, pending string)) (client.Cluster, error) {
	return PollUntil(ctx, e, goal, e.Reader.Cluster, check)
}

// PollUntil calls fetch repeatedly until check reports done for a result. The second result of check describes what is
// still pending, and PollUntil prints that text whenever it changes. goal completes the error "timed out before ...",
// which is returned if ctx ends.
func PollUntil[T any](ctx context.Context, e *Env, goal string, fetch func(context.Context) (T, error), check func(T) (done bool, pending string)) (T, error) {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()
	p := display.NewProgress(e.Err)
	defer p.End()
	var began time.Time // time of the first progress message
	lastMessage := ""
	for {
		result, err := fetch(ctx)
		pending := "no xpd node responds"
		if err == nil {
			var done bool
			if done, pending = check(result); done {
				p.Finish(time.Since(began) - p.At)
				return result, nil
			}
		}
		if pending != lastMessage && ctx.Err() == nil {
			if lastMessage == "" {
				began = time.Now()
			}
			lastMessage = pending
			p.Step(time.Since(began), pending)
		}
		select {
		case <-ctx.Done():
			return result, fmt.Errorf("%s before %s: %s\nThe cluster continues without pgctl. Run pgctl status to see the progress",
				DescribeContextEnd(ctx), goal, lastMessage)
		case <-tick.C:
			p.Tick()
		}
	}
}

// DescribeContextEnd returns "timed out" or "interrupted" for a context that has ended.
func DescribeContextEnd(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "timed out"
	}
	return "interrupted"
}

// FindMember returns the member with the given ID, and whether that member exists.
func FindMember(c client.Cluster, id pgcluster.NodeID) (client.ClusterMember, bool) {
	for _, m := range c.Members {
		if m.ID == id {
			return m, true
		}
	}
	return client.ClusterMember{}, false
}

// FindNode returns the status of the node with the given ID, or the zero value.
func FindNode(c client.Cluster, id pgcluster.NodeID) failover.NodeStatus {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return failover.NodeStatus{}
}

// Limits for following an operation.
const (
	PollInterval = 50 * time.Millisecond // between polls of an operation's progress
	RecentEvents = 50                    // number of events to search for the end of an operation
)

// MaxEvents is the number of events that the cluster history retains.
const MaxEvents = 200
