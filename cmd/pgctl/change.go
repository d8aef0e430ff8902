package main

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
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// reasonFlag adds --reason to a command that changes the cluster.
type reasonFlag struct {
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the cluster's audit log."`
}

// noConfirmFlag adds a hidden -y to a harmless command that never prompts, because scripts pass -y to every change.
type noConfirmFlag struct {
	Yes bool `short:"y" hidden:"" help:"Accepted for consistency. This command never prompts."`
}

// currentOperator returns the name of the OS user, for the cluster history. Under sudo, that is the user who ran sudo.
// It drops all characters except ASCII letters and digits.
func currentOperator() string {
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

// errAborted means that the user did not confirm the action.
var errAborted = errors.New("not confirmed, so nothing was changed (use -y to skip the prompt)")

// prompt prints a question and returns the trimmed answer. It returns "" if the input ends before a newline or if ctx
// ends. --timeout does not apply.
func (e *env) prompt(ctx context.Context, format string, args ...any) string {
	fmt.Fprintf(e.err, format, args...)
	answer := make(chan string, 1)
	// A terminal read cannot be canceled. After an interrupt, this goroutine ends when pgctl exits.
	go func() {
		line, err := bufio.NewReader(e.in).ReadString('\n')
		if err != nil {
			line = ""
		}
		answer <- line
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(e.err)
		return ""
	case line := <-answer:
		if line == "" {
			fmt.Fprintln(e.err)
		}
		return strings.TrimSpace(line)
	}
}

// confirm asks a yes-or-no question and returns errAborted unless the answer is yes.
func (e *env) confirm(ctx context.Context, format string, args ...any) error {
	switch strings.ToLower(e.prompt(ctx, format+" [y/N] ", args...)) {
	case "y", "yes":
		return nil
	}
	return errAborted
}

// print writes v as JSON with --json, and writes text otherwise.
func (e *env) print(v any, text string) error {
	return output.Printf(e.out, e.json, v, "%s", text)
}

// pollCluster polls the cluster status until check reports done; see pollUntil.
func (e *env) pollCluster(ctx context.Context, goal string, check func(client.Cluster) (done bool, pending string)) (client.Cluster, error) {
	return pollUntil(ctx, e, goal, e.reader.Cluster, check)
}

// pollUntil calls fetch repeatedly until check reports done for a result. The second result of check describes what is
// still pending, and pollUntil prints that text whenever it changes. goal completes the error "timed out before ...",
// which is returned if ctx ends.
func pollUntil[T any](ctx context.Context, e *env, goal string, fetch func(context.Context) (T, error), check func(T) (done bool, pending string)) (T, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	p := newProgress(e.err)
	defer p.end()
	var began time.Time // time of the first progress message
	lastMessage := ""
	for {
		result, err := fetch(ctx)
		pending := "no xpd node responds"
		if err == nil {
			var done bool
			if done, pending = check(result); done {
				p.finish(time.Since(began) - p.at)
				return result, nil
			}
		}
		if pending != lastMessage && ctx.Err() == nil {
			if lastMessage == "" {
				began = time.Now()
			}
			lastMessage = pending
			p.step(time.Since(began), pending)
		}
		select {
		case <-ctx.Done():
			return result, fmt.Errorf("%s before %s: %s\nThe cluster continues without pgctl. Run pgctl status to see the progress",
				describeContextEnd(ctx), goal, lastMessage)
		case <-tick.C:
			p.tick()
		}
	}
}

// describeContextEnd returns "timed out" or "interrupted" for a context that has ended.
func describeContextEnd(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return "timed out"
	}
	return "interrupted"
}

// findMember returns the member with the given ID, and whether that member exists.
func findMember(c client.Cluster, id pgcluster.NodeID) (client.ClusterMember, bool) {
	for _, m := range c.Members {
		if m.ID == id {
			return m, true
		}
	}
	return client.ClusterMember{}, false
}

// findNode returns the status of the node with the given ID, or the zero value.
func findNode(c client.Cluster, id pgcluster.NodeID) failover.NodeStatus {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return failover.NodeStatus{}
}

const (
	pollInterval = 50 * time.Millisecond // between polls of an operation's progress
	recentEvents = 50                    // number of events to search for the end of an operation
)

// maxEvents is the number of events that the cluster history retains.
const maxEvents = 200
