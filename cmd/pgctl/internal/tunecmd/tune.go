package tunecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

// Tune recommends settings and explains the recommendations.
type Tune struct {
	Show    tuneShowCmd    `cmd:"" default:"withargs" help:"Show recommended settings for the cluster and each host."`
	Explain tuneExplainCmd `cmd:"" help:"Explain one recommendation in detail."`
	Queries tuneQueriesCmd `cmd:"" help:"List queries that miss a usable index, with fixes."`
	Checks  tuneChecksCmd  `cmd:"" help:"Check for performance, disk space and capacity problems." detail:"Exit codes: 0 no problems, 1 warnings, 2 critical, 3 unknown."`
	Facts   tuneFactsCmd   `cmd:"" help:"Print the node facts on which recommendations are based." detail:"You can pass the output to --facts."`
	Apply   TuneApply      `cmd:"" sites:"both" help:"Apply recommended settings as a trial." detail:"The settings go to one standby first, and then to all nodes. xpd reverts the settings unless you confirm them."`
	Confirm TuneConfirm    `cmd:"" sites:"both" help:"Keep the settings of the current trial."`
	Undo    TuneUndo       `cmd:"" sites:"both" aliases:"revert" help:"Revert the current trial or the last applied settings."`
	History tuneHistoryCmd `cmd:"" help:"List past trials and their outcomes."`
}

// tuneSource holds the flags that select the input for recommendations: the workload, and the source of the facts, which
// describe each node's host and PostgreSQL server.
type tuneSource struct {
	For  tuning.Workload `enum:"transactions,mixed,analysis" default:"transactions" aliases:"workload" placeholder:"WORKLOAD" help:"Workload to tune for: transactions, mixed or analysis."`
	File string          `name:"facts" type:"existingfile" placeholder:"FILE" help:"Use the saved output of pgctl tune facts instead of contacting the cluster."`
}

// advice holds the recommended changes for the cluster and for each host.
type advice struct {
	Cluster []tuning.Recommendation `json:"cluster"` // PostgreSQL's settings, which are the same on all nodes
	Hosts   []hostAdvice            `json:"hosts"`

	nodes      []tuning.Facts           // the facts on which the recommendations are based
	unanswered []command.UnansweredNode // the nodes that returned no facts
}

type hostAdvice struct {
	Node pgcluster.NodeID        `json:"node"`
	Host []tuning.Recommendation `json:"recommendations"` // changes that need root
}

// advise loads the nodes' facts, and returns the recommendations for PostgreSQL and for each host.
func (t tuneSource) advise(ctx context.Context, env *command.Env) (advice, error) {
	nodes, unanswered, err := t.loadFacts(ctx, env)
	if err != nil {
		return advice{}, err
	}
	a := advice{Cluster: tuning.Recommend(nodes, t.For), Hosts: []hostAdvice{}, nodes: nodes, unanswered: unanswered}
	if a.Cluster == nil {
		a.Cluster = []tuning.Recommendation{}
	}
	for _, n := range nodes {
		if host := tuning.RecommendHost(n.Host); len(host) > 0 {
			a.Hosts = append(a.Hosts, hostAdvice{n.Node, host})
		}
	}
	return a, nil
}

// loadFacts reads the facts from the --facts file, or fetches them from all nodes that run PostgreSQL. It also returns the
// nodes that did not respond, and fails if none responded.
func (t tuneSource) loadFacts(ctx context.Context, env *command.Env) ([]tuning.Facts, []command.UnansweredNode, error) {
	if t.File != "" {
		text, err := os.ReadFile(t.File)
		if err != nil {
			return nil, nil, fmt.Errorf("--facts: %w", err)
		}
		var nodes []tuning.Facts
		if err := json.Unmarshal(text, &nodes); err != nil {
			return nil, nil, fmt.Errorf("--facts %s does not contain the output of pgctl tune facts: %w", t.File, err)
		}
		return nodes, nil, nil
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return nil, nil, err
	}
	members := slices.DeleteFunc(slices.Clone(cluster.Members), func(m client.ClusterMember) bool { return m.Witness })
	results := command.QueryNodes(ctx, env, command.RequestTimeout, members, readNodeFacts)
	var nodes []tuning.Facts
	var unanswered []command.UnansweredNode
	for i, a := range results {
		if a.Err != nil {
			unanswered = append(unanswered, command.UnansweredNode{Node: members[i].ID, Error: command.DescribeRequestError(env.Conn.Explain(a.Err), command.RequestTimeout)})
			continue
		}
		nodes = append(nodes, a.Value)
	}
	if len(nodes) == 0 {
		return nil, nil, explainNoResponse("no node returned its hardware details and PostgreSQL statistics", unanswered)
	}
	return nodes, unanswered, nil
}

type tuneShowCmd struct {
	tuneSource

	Format string `enum:"text,conf,sysctl,ansible" default:"text" placeholder:"FORMAT" help:"Output format: text, conf (PostgreSQL), sysctl (kernel) or ansible (variables for xpd's Ansible roles)."`
}

// Run prints the recommendations.
func (c *tuneShowCmd) Run(ctx context.Context, env *command.Env) error {
	a, err := c.advise(ctx, env)
	if err != nil {
		return err
	}
	switch c.Format {
	case "conf":
		return env.Print(a, a.formatConf())
	case "sysctl":
		return env.Print(a, a.formatSysctl())
	case "ansible":
		return env.Print(a, a.formatAnsible())
	}
	return env.Print(a, a.text())
}

type tuneExplainCmd struct {
	tuneSource

	Name string `arg:"" help:"Name of the setting."`
}

// Run prints the recommendation for one setting, or reports that the setting has no recommendation.
func (c *tuneExplainCmd) Run(ctx context.Context, env *command.Env) error {
	if reason := explainOwnedSetting(c.Name); reason != "" {
		return env.Print(struct {
			Name string `json:"name"`
			Why  string `json:"why"`
		}{c.Name, reason}, reason+"\n")
	}
	a, err := c.advise(ctx, env)
	if err != nil {
		return err
	}
	recommendations := slices.Clone(a.Cluster)
	for _, h := range a.Hosts {
		recommendations = append(recommendations, h.Host...)
	}
	i := slices.IndexFunc(recommendations, func(r tuning.Recommendation) bool { return r.Name == c.Name })
	if i < 0 {
		return env.Print(struct{}{}, fmt.Sprintf("no change is recommended for %s\n", c.Name))
	}
	r := recommendations[i]
	var b strings.Builder
	fmt.Fprintf(&b, "%s: currently %s, recommended %s\n", r.Name, r.Current, r.Proposed)
	display.WriteWrapped(&b, "  ", "reason: %s", r.Reason)
	fmt.Fprintf(&b, "requires: %s\n", r.Takes)
	display.WriteWrapped(&b, "  ", "source: %s (%s)", r.Source, r.Confidence)
	if r.Percentile != "" {
		fmt.Fprintf(&b, "should improve: %s of response times\n", r.Percentile)
	}
	return env.Print(r, b.String())
}

// explainOwnedSetting returns the reason why a setting that xpd manages cannot be tuned, or "" for any other setting.
func explainOwnedSetting(name string) string {
	if pgcluster.OwnedSetting(name) {
		return name + " cannot be tuned: xpd manages it to keep its guarantees"
	}
	return ""
}

type tuneFactsCmd struct{}

// Run prints the facts as JSON, even without --json.
func (c *tuneFactsCmd) Run(ctx context.Context, env *command.Env) error {
	nodes, unanswered, err := tuneSource{}.loadFacts(ctx, env)
	if err != nil {
		return err
	}
	for _, n := range unanswered {
		fmt.Fprintf(env.Err, "%s did not respond: %s\n", n.Node, n.Error)
	}
	return output.JSON(env.Out, nodes)
}

func readNodeFacts(ctx context.Context, c *client.Client) (tuning.Facts, error) {
	return c.Tuning().Facts(ctx)
}
