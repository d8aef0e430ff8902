package monitorcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Notify is the command pgctl notify, which shows and tests notification receivers.
type Notify struct {
	Show notifyShowCmd `cmd:"" default:"withargs" aliases:"list" help:"Show each node's receivers and the latest notifications." detail:"Exit codes: 0 healthy, 1 a receiver is unreachable or missing on a node."`
	Test notifyTestCmd `cmd:"" help:"Send a test notification and report whether it was accepted."`
}

// noReceiversText is the problem that is reported if no receiver is configured.
const noReceiversText = "no notification receivers are configured: add a notify: section to xpd.yaml on every host, " +
	"and restart xpd (see docs/operations/notifications.md)"

type notifyShowCmd struct {
	Limit int `short:"n" default:"10" placeholder:"N" help:"Maximum number of notifications to show, up to 100."`
}

// notifyOverview is the combined notification status of all nodes.
type notifyOverview struct {
	Nodes      []notify.Status             `json:"nodes"`
	Unanswered map[pgcluster.NodeID]string `json:"unanswered"` // the reason for each node that returned no status
	Problems   []string                    `json:"problems"`
	Messages   []notify.Entry              `json:"messages"` // oldest first
}

// Run collects and prints the notification status of every node.
func (c *notifyShowCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	n := notifyOverview{Nodes: []notify.Status{}, Unanswered: map[pgcluster.NodeID]string{}}
	var ledger notify.Ledger // the merged notification logs of all nodes
	status := func(ctx context.Context, cl *client.Client) (notify.Status, error) {
		return cl.Notifications().Status(ctx)
	}
	for i, a := range command.QueryNodes(ctx, env, command.RequestTimeout, cluster.Members, status) {
		if a.Err != nil {
			n.Unanswered[cluster.Members[i].ID] = describeNotifyError(a.Err)
			continue
		}
		if a.Value.Ledger != nil {
			ledger, a.Value.Ledger = ledger.Merge(*a.Value.Ledger), nil
		}
		n.Nodes = append(n.Nodes, a.Value)
	}
	messages := slices.DeleteFunc(append([]notify.Entry{}, ledger.Entries...), func(e notify.Entry) bool { return e.ID == "" })
	n.Messages, n.Problems = messages[max(0, len(messages)-max(0, c.Limit)):], receiverProblems(n.Nodes)
	if err := env.Print(n, n.text(cluster.Members)); err != nil || len(n.Problems) == 0 {
		return err
	}
	return exitcode.Error{Code: exitcode.Degraded}
}

// describeNotifyError returns the rest of a sentence that starts with the name of the node whose request failed.
func describeNotifyError(err error) string {
	p, responded := errors.AsType[*client.Problem](err)
	switch {
	case !responded:
		return "does not respond"
	case p.Status == http.StatusNotFound:
		return "runs an older xpd that does not support notifications"
	}
	return "refused the request: " + p.Error()
}

// receiverProblems lists the receivers that a node cannot reach, and the receivers that only some nodes have. A
// notify.Standing is the status of one receiver on one node.
func receiverProblems(nodes []notify.Status) []string {
	problems := []string{}
	var names []string
	for _, s := range nodes {
		for _, r := range s.Receivers {
			if names = append(names, r.Name); r.Error != "" {
				problems = append(problems, fmt.Sprintf("%s cannot reach receiver %s: %s", s.Node, r.Name, r.Error))
			}
		}
	}
	if len(names) == 0 {
		return []string{noReceiversText}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		for _, s := range nodes {
			if !slices.ContainsFunc(s.Receivers, func(r notify.Standing) bool { return r.Name == name }) {
				problems = append(problems, fmt.Sprintf("%s has no receiver %s: use the same notify: section on every host, and restart xpd", s.Node, name))
			}
		}
	}
	return problems
}

// collectReceiverWarnings returns each warning once, although every node usually reports it.
func collectReceiverWarnings(nodes []notify.Status) []string {
	var warnings []string
	for _, s := range nodes {
		for _, r := range s.Receivers {
			if r.Warning != "" && !slices.Contains(warnings, r.Warning) {
				warnings = append(warnings, r.Warning)
			}
		}
	}
	return warnings
}

func (n notifyOverview) text(members []client.ClusterMember) string {
	var b strings.Builder
	rows := [][]string{{"NODE", "RECEIVER", "TYPE", "TOPICS", "PENDING", "SENT"}}
	for _, s := range n.Nodes {
		for _, r := range s.Receivers {
			topics, sent := "-", "-"
			if len(r.About) > 0 {
				topics = strings.ReplaceAll(strings.Trim(fmt.Sprint(r.About), "[]"), " ", ",")
			}
			if r.SentAgo >= 0 {
				sent = display.FormatDuration(r.SentAgo) + " ago"
			}
			rows = append(rows, []string{string(s.Node), r.Name, string(r.Way), topics, strconv.Itoa(r.Waiting), sent})
		}
	}
	if len(rows) > 1 {
		b.WriteString(output.FormatTable(rows, output.CutEnd(3, 12)))
	}
	for _, m := range members {
		if reason := n.Unanswered[m.ID]; reason != "" {
			display.WriteWrapped(&b, "  ", "%s %s", m.ID, reason)
		}
	}
	for _, p := range n.Problems {
		display.WriteWrapped(&b, "  ", "%s", p)
	}
	for _, warning := range collectReceiverWarnings(n.Nodes) {
		display.WriteWrapped(&b, "  ", "warning: %s", warning)
	}
	for _, e := range n.Messages {
		b.WriteByte('\n')
		display.WriteWrapped(&b, "    ", "%s  %s", e.At.UTC().Format("2006-01-02 15:04:05Z"), e.Title())
		state := "sent to " + display.OrNone(strings.Join(e.Sent, ", "))
		if unsent := slices.DeleteFunc(slices.Clone(e.To), func(name string) bool { return slices.Contains(e.Sent, name) }); len(unsent) > 0 {
			state += "; NOT sent to " + strings.Join(unsent, ", ")
		}
		display.WriteWrapped(&b, "    ", "    %s", state)
	}
	return b.String()
}

type notifyTestCmd struct {
	Receiver string `arg:"" optional:"" help:"Receiver to test (default: all receivers)."`
	All      bool   `help:"Send one test from every node, because any node may have to send notifications."`
}

// notifyTestTimeout is long enough for a node whose receivers are all slow.
const notifyTestTimeout = 20 * time.Second

// Run sends a test message from one node or, with --all, from every node.
func (c *notifyTestCmd) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout+notifyTestTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	members := slices.DeleteFunc(cluster.Members, func(m client.ClusterMember) bool { return !c.All && m.ID != cluster.SeenBy })
	test := func(ctx context.Context, cl *client.Client) ([]notify.Tried, error) {
		return cl.Notifications().Test(ctx, c.Receiver)
	}
	var results []notify.Tried // one test result per node and receiver
	for i, a := range command.QueryNodes(ctx, env, notifyTestTimeout, members, test) {
		failure := notify.Tried{Node: members[i].ID, Receiver: c.Receiver}
		switch {
		case a.Err != nil:
			failure.Error = describeNotifyError(a.Err)
		case len(a.Value) > 0:
			results = append(results, a.Value...)
			continue
		case c.Receiver != "":
			failure.Error = "the node has no receiver with this name; run pgctl notify to list the receivers"
		default:
			failure.Error = noReceiversText
		}
		results = append(results, failure)
	}
	var b strings.Builder
	for _, t := range results {
		from, outcome := strings.TrimSuffix(fmt.Sprintf("%s to %s", t.Node, t.Receiver), " to "), "sent"
		if t.Error != "" {
			outcome, err = "FAILED: "+t.Error, exitcode.Error{Code: exitcode.Failed}
		}
		display.WriteWrapped(&b, "  ", "%s: %s", from, outcome)
		if t.Warning != "" {
			display.WriteWrapped(&b, "  ", "warning: %s", t.Warning)
		}
	}
	return errors.Join(env.Print(results, b.String()), err)
}
