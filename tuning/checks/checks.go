package checks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Severity is the urgency of a finding, with the same levels as in pgctl doctor.
type Severity string

// Severities.
const (
	Critical Severity = "critical" // act now: work is about to stop, or data is at risk
	Warning  Severity = "warning"  // act today
	Notice   Severity = "notice"   // act when convenient: disk space or speed is wasted
)

// Finding is a problem that a check has detected, with its fix.
type Finding struct {
	Code     string           `json:"code"`
	Severity Severity         `json:"severity"`
	Node     pgcluster.NodeID `json:"node,omitempty"`     // empty for the whole cluster
	Database string           `json:"database,omitempty"` // the database in which to run SQL; empty for any
	Problem  string           `json:"problem"`            // the description, with the measured values
	Do       string           `json:"do"`                 // the suggested fix
	SQL      []string         `json:"sql"`                // statements to run one by one, on Node or else on the primary
}

// Unjudged is a check that could not be evaluated, with the reason.
type Unjudged struct {
	Code     string           `json:"code"`
	Node     pgcluster.NodeID `json:"node,omitempty"`
	Database string           `json:"database,omitempty"`
	Why      string           `json:"why"`
}

// Result is the outcome of running checks.
type Result struct {
	Findings []Finding  `json:"findings"` // worst first
	Unjudged []Unjudged `json:"unjudged"`
	Checked  []string   `json:"checked"` // codes of the checks that ran
}

// Check detects one kind of problem. Exactly one of its functions is set.
type Check struct {
	Code  string
	Finds string // a short description

	minAge          time.Duration // how long statistics must have been collected to be meaningful
	needsStatements bool          // the check needs pg_stat_statements

	cluster  func(*collector, Cluster)         // called once, with all nodes
	node     func(*collector, Facts)           // called for each node
	primary  func(*collector, Facts)           // called once, with the primary
	database func(*collector, Facts, Database) // called for each database of the primary
}

// Cluster holds the facts of all nodes.
type Cluster struct {
	Nodes  []Facts
	Silent []pgcluster.NodeID // nodes that did not respond
}

// Durations.
const (
	hour = time.Hour
	day  = 24 * hour
	week = 7 * day
)

// All returns every check, most important first.
func All() []Check {
	return slices.Concat(transactionChecks(), writeChecks(), indexChecks(), tableChecks(), capacityChecks(), statementChecks(), errorChecks(), settingChecks())
}

// Select returns the checks whose codes are in only, or all checks if only is empty, except those in skip.
func Select(only, skip []string) ([]Check, error) {
	checks := All()
	for _, code := range slices.Concat(only, skip) {
		if !slices.ContainsFunc(checks, func(c Check) bool { return c.Code == code }) {
			return nil, fmt.Errorf("unknown check %q", code)
		}
	}
	return slices.DeleteFunc(checks, func(c Check) bool {
		return len(only) > 0 && !slices.Contains(only, c.Code) || slices.Contains(skip, c.Code)
	}), nil
}

// Judge runs the checks on the cluster's facts and returns their findings.
func (c Cluster) Judge(checks []Check) Result {
	f := &collector{result: Result{Findings: []Finding{}, Unjudged: []Unjudged{}, Checked: []string{}}}
	for _, check := range checks {
		f.check, f.node, f.database = check, "", ""
		f.result.Checked = append(f.result.Checked, check.Code)
		c.runCheck(f)
	}
	slices.SortStableFunc(f.result.Findings, func(a, b Finding) int { return cmp.Compare(a.Severity.rank(), b.Severity.rank()) })
	return f.result
}

func (s Severity) rank() int { return slices.Index([]Severity{Critical, Warning, Notice}, s) }

// runCheck runs f's current check. A check of each node or of the whole cluster is recorded as skipped for every node that did not
// respond. A check of the whole cluster then does not run at all, because it needs the facts of all nodes.
func (c Cluster) runCheck(f *collector) {
	if f.check.cluster != nil || f.check.node != nil {
		for _, id := range c.Silent {
			f.node = id
			f.skip("the node did not respond")
		}
	}
	f.node = ""
	if f.check.cluster != nil {
		if len(c.Silent) == 0 {
			f.check.cluster(f, c)
		}
		return
	}
	if f.check.node != nil {
		for _, n := range c.Nodes {
			f.node = n.Node
			if f.requireStatistics(n) {
				f.check.node(f, n)
			}
		}
		return
	}
	p, ok := c.primary()
	switch {
	case !ok:
		f.skip(noPrimaryReason)
	case !f.requireStatistics(p):
	case f.check.primary != nil:
		f.check.primary(f, p)
	default:
		f.checkEachDatabase(p)
	}
}

// checkEachDatabase runs the current check on each database of the primary p.
func (f *collector) checkEachDatabase(p Facts) {
	for _, d := range p.Databases {
		f.database = d.Name
		if i := slices.IndexFunc(p.Unread, func(u Unread) bool { return u.Database == d.Name }); i >= 0 {
			f.skip(p.Unread[i].Error)
			continue
		}
		if f.requireAge(p.Server.At, d.statsSince(p)) {
			f.check.database(f, p, d)
		}
	}
}

// requireStatistics reports whether a node has the statistics that the current check needs. If not, it records the
// check as skipped.
func (f *collector) requireStatistics(n Facts) bool {
	if f.check.needsStatements && !n.Counted {
		libraries := strings.Fields(strings.ReplaceAll(n.Server.Settings["shared_preload_libraries"], ",", " "))
		if !slices.Contains(libraries, "pg_stat_statements") {
			libraries = append(libraries, "pg_stat_statements")
		}
		f.skip("pg_stat_statements is not enabled; run pgctl settings set shared_preload_libraries=" + strings.Join(libraries, ",") +
			", then pgctl restart --all, then in any database: CREATE EXTENSION pg_stat_statements")
		return false
	}
	return f.requireAge(n.Server.At, n.Server.Writer.Since)
}

// requireAge reports whether statistics have been collected for long enough. If not, it records the check as skipped.
func (f *collector) requireAge(now, since time.Time) bool {
	if now.Sub(since) < f.check.minAge {
		f.skip("at least " + words.CoarseDuration(f.check.minAge) + " of statistics is required, and PostgreSQL has collected less")
		return false
	}
	return true
}

// statsSince returns when the collection of the database's statistics began.
func (d Database) statsSince(n Facts) time.Time {
	if d.Since != nil && d.Since.After(n.Server.Writer.Since) {
		return *d.Since
	}
	return n.Server.Writer.Since
}

// noPrimaryReason is the reason for skipping a check that needs the primary's facts.
const noPrimaryReason = "no primary responded"

// primary returns the primary's facts, or false if no primary responded.
func (c Cluster) primary() (Facts, bool) {
	i := slices.IndexFunc(c.Nodes, func(n Facts) bool { return !n.Server.Standby })
	if i < 0 {
		return Facts{}, false
	}
	return c.Nodes[i], true
}

// collector accumulates the results. It also tracks the current check, node and database, to which new findings are
// attributed.
type collector struct {
	result   Result
	check    Check
	node     pgcluster.NodeID
	database string
}

// add records a finding, with the SQL statements that fix it.
func (f *collector) add(s Severity, problem, remedy string, sql ...string) {
	f.result.Findings = append(f.result.Findings, Finding{
		Code: f.check.Code, Severity: s, Node: f.node, Database: f.database, Problem: problem, Do: remedy, SQL: append([]string{}, sql...),
	})
}

// skip records why the current check cannot be evaluated. Duplicates are dropped.
func (f *collector) skip(reason string) {
	u := Unjudged{f.check.Code, f.node, f.database, reason}
	if !slices.Contains(f.result.Unjudged, u) {
		f.result.Unjudged = append(f.result.Unjudged, u)
	}
}

func formatSeconds(s float64) string {
	return words.CoarseDuration(time.Duration(s * float64(time.Second)))
}

// share returns part divided by total, or 0 if total is not positive.
func share(part, total float64) float64 {
	if total <= 0 {
		return 0
	}
	return part / total
}
