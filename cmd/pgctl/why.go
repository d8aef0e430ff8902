package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

type whyCmd struct{}

// why is what keeps the cluster from being well, and what to do.
type why struct {
	Level     failover.Level     `json:"level"`
	Writes    string             `json:"writes"`
	Failover  string             `json:"failover"`
	Upgrade   string             `json:"upgrade,omitempty"` // of PostgreSQL, while something is left to do about it
	Amiss     []string           `json:"amiss"`
	Missing   []pgcluster.NodeID `json:"missing"` // silent nodes
	Do        []string           `json:"do"`
	SeenBy    pgcluster.NodeID   `json:"seen_by"`
	Leader    pgcluster.NodeID   `json:"leader"`
	Confirmed bool               `json:"confirmed"`
	Asked     []askedNode        `json:"asked,omitempty"` // each by itself, where no node hears a leader

	findings []failover.Finding // that Amiss and Do are from
}

// askedNode is what one node says about itself, which nobody confirms.
type askedNode struct {
	ID     pgcluster.NodeID    `json:"id"`
	Voter  bool                `json:"voter"`
	Error  string              `json:"error,omitempty"` // it did not answer
	Epoch  uint64              `json:"epoch,omitempty"`
	Writes string              `json:"writes,omitempty"`
	Self   failover.NodeStatus `json:"self"`
}

// Run says why, and exits with the code of pgctl status.
func (c *whyCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.within(ctx, askTime)
	defer cancel()
	now, err := env.cluster(ctx)
	if err != nil {
		return err
	}
	plan, err := whyPlan(ctx, env, now)
	if err != nil {
		return env.unanswered(err)
	}
	w := why{
		Level: now.Level, Writes: now.Writes, Failover: whyFailover(now, plan.Plan), Amiss: []string{}, Missing: silent(now), Do: []string{},
		SeenBy: now.SeenBy, Leader: now.Leader, Confirmed: now.Confirmed,
	}
	if now.Upgrade != nil {
		w.Upgrade = now.Upgrade.Text
	}
	w.findings = explain.AboutWrites(now.Findings)
	for _, f := range w.findings {
		w.Amiss, w.Do = append(w.Amiss, problemOf(f)), append(w.Do, f.Do)
	}
	if !w.Confirmed {
		w.Asked = askEach(ctx, env, now.Members)
	}
	if err := env.print(w, w.text()); err != nil {
		return err
	}
	if code := statusCode(now); code != exitOK {
		return exitError{code: code}
	}
	return nil
}

// whyPlan returns what a failover would do. It does not look again for a node that
// hears a leader where there was none.
func whyPlan(ctx context.Context, env *env, now client.Cluster) (client.ClusterPlan, error) {
	if now.Confirmed {
		return env.plan(ctx, failover.KindFailover, "")
	}
	return env.ask.ClusterPlan(ctx, failover.KindFailover, "")
}

func (w why) text() string {
	var b strings.Builder
	if !w.Confirmed {
		sentence(&b, "  ", "UNCONFIRMED: no node that answers hears a Raft leader; what follows is what %s sees itself, and what each node says of itself", w.SeenBy)
	}
	sentence(&b, "  ", "writes: %s", w.Writes)
	w.remedy(&b, failover.CodeNoWrites)
	sentence(&b, "  ", "failover: %s", w.Failover)
	w.remedy(&b, failover.CodeHeld)
	if w.Upgrade != "" {
		sentence(&b, "  ", "%s", w.Upgrade)
	}
	if len(w.Asked) > 0 {
		b.WriteString("\nasked directly, UNCONFIRMED:\n")
		printAsked(&b, w.Asked)
	}
	for _, f := range w.findings {
		if f.Code != failover.CodeNoWrites && f.Code != failover.CodeHeld {
			b.WriteByte('\n')
			printFinding(&b, f)
		}
	}
	if len(w.findings) == 0 {
		b.WriteString("\nnothing to do\n")
	}
	return b.String()
}

// remedy says what to do about a problem that was named already.
func (w why) remedy(b *strings.Builder, c failover.Code) {
	i := slices.IndexFunc(w.findings, func(f failover.Finding) bool { return f.Code == c })
	if i >= 0 && !slices.Contains(w.Do[:i], w.Do[i]) {
		printRemedy(b, w.findings[i])
	}
}

// whyFailover says in a sentence whether there is a failover, or could be.
func whyFailover(now client.Cluster, plan failover.Plan) string {
	op := now.Op
	lost := nodeOf(now, now.Primary).State != failover.StateOpen
	switch {
	case op != nil && op.Phase == failover.PhaseRecruit && plan.Refused != "":
		return fmt.Sprintf("under way to epoch %d, and cannot go on: %s", op.Epoch, plan.Refused)
	case op != nil:
		return fmt.Sprintf("%s to epoch %d is under way (phase %s)", explain.A(string(op.Kind)), op.Epoch, op.Phase)
	case now.Held != "":
		return "called for and held back: " + now.Held
	case plan.Epoch == 0:
		return "none: " + plan.Refused
	case plan.Supposed == "" && plan.To != "":
		return fmt.Sprintf("begins by itself now; %s would become primary", plan.To)
	case plan.Refused != "" && lost:
		return "impossible now: " + plan.Refused
	case plan.Refused != "":
		return fmt.Sprintf("not called for; if %s were lost, impossible: %s", plan.From, plan.Refused)
	}
	return fmt.Sprintf("not called for; if %s were lost, %s would become primary", plan.From, plan.To)
}

// silent lists the nodes that are missing.
func silent(now client.Cluster) []pgcluster.NodeID {
	out := []pgcluster.NodeID{}
	for _, n := range now.Nodes {
		if n.State == failover.StateSilent && n.ID != now.SeenBy && !n.Well() {
			out = append(out, n.ID)
		}
	}
	return out
}

// askEach asks every node what it is, all at once.
func askEach(ctx context.Context, env *env, members []client.ClusterMember) []askedNode {
	out := make([]askedNode, len(members))
	answers := fromEach(ctx, env, secondPatience, members, func(ctx context.Context, c *client.Client) (client.Cluster, error) { return c.Cluster(ctx) })
	for i, a := range answers {
		out[i] = askedNode{ID: members[i].ID, Voter: members[i].Voter}
		if a.err != nil {
			out[i].Error = cause(a.err, secondPatience)
			continue
		}
		out[i].Epoch, out[i].Writes, out[i].Self = a.got.Epoch, a.got.Writes, nodeOf(a.got, members[i].ID)
	}
	return out
}

// cause says in a few words why a node did not answer.
func cause(err error, wait time.Duration) string {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "its xpd does not run: the connection is refused"
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("no answer within %s", wait)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return "no answer in time: it hangs, or is cut off"
	}
	return err.Error()
}

func printAsked(b *strings.Builder, nodes []askedNode) {
	rows := [][]string{{"NODE", "ANSWERS", "ROLE", "STATE", "TL", "LSN", "EPOCH"}}
	for _, n := range nodes {
		if n.Error != "" {
			rows = append(rows, []string{string(n.ID), "no", "?", "?", "?", "?", "?"})
			continue
		}
		rows = append(rows, []string{
			string(n.ID), "yes", string(n.Self.Role), n.Self.State, orUnknown(n.Self.Timeline), orUnknown(n.Self.LSN), strconv.FormatUint(n.Epoch, 10),
		})
	}
	table(b, rows, narrow{0, 6, shorten})
	for _, n := range nodes {
		if n.Error != "" {
			sentence(b, "  ", "%s: %s", n.ID, n.Error)
		} else if n.Self.Role == pgcluster.RolePrimary {
			sentence(b, "  ", "%s, which runs as primary: writes %s", n.ID, n.Writes)
		}
	}
}
