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

// Severity says how soon a finding wants a person, in the words of pgctl doctor.
type Severity string

// Severities.
const (
	Critical Severity = "critical" // now: work stops, or data is in danger
	Warning  Severity = "warning"  // today
	Notice   Severity = "notice"   // when there is time: it costs room or speed
)

// Finding is something to mend.
type Finding struct {
	Code     string           `json:"code"`
	Severity Severity         `json:"severity"`
	Node     pgcluster.NodeID `json:"node,omitempty"`     // empty: the whole cluster
	Database string           `json:"database,omitempty"` // where SQL is to run; empty: any
	Problem  string           `json:"problem"`            // with the numbers
	Do       string           `json:"do"`
	SQL      []string         `json:"sql"` // statements, each by itself: on Node, or on the primary
}

// Unjudged is a check of which nobody knows whether there is something to find.
type Unjudged struct {
	Code     string           `json:"code"`
	Node     pgcluster.NodeID `json:"node,omitempty"`
	Database string           `json:"database,omitempty"`
	Why      string           `json:"why"`
}

// Result is what checks have found.
type Result struct {
	Findings []Finding  `json:"findings"` // worst first
	Unjudged []Unjudged `json:"unjudged"`
	Checked  []string   `json:"checked"` // codes of the checks that were made
}

// Check looks for one thing. One of its functions is set.
type Check struct {
	Code  string
	Finds string // in a few words

	after      time.Duration // what was counted for less says nothing
	statements bool          // it needs statistics of statements

	cluster  func(*found, Cluster) // asks all nodes
	node     func(*found, Facts)   // asks each node by itself
	primary  func(*found, Facts)
	database func(*found, Facts, Database) // asks the primary about each database
}

// Cluster is what is known of all nodes.
type Cluster struct {
	Nodes  []Facts
	Silent []pgcluster.NodeID // those that did not answer
}

// Spans of time.
const (
	hour = time.Hour
	day  = 24 * hour
	week = 7 * day
)

// All returns every check, in the order of people's interest.
func All() []Check {
	return slices.Concat(ofTransactions(), ofWrites(), ofIndexes(), ofTables(), ofCapacity(), ofStatements(), ofErrors(), ofSettings())
}

// Select returns the checks called only, or all, less those called skip.
func Select(only, skip []string) ([]Check, error) {
	all := All()
	for _, code := range slices.Concat(only, skip) {
		if !slices.ContainsFunc(all, func(c Check) bool { return c.Code == code }) {
			return nil, fmt.Errorf("there is no check %q", code)
		}
	}
	return slices.DeleteFunc(all, func(c Check) bool {
		return len(only) > 0 && !slices.Contains(only, c.Code) || slices.Contains(skip, c.Code)
	}), nil
}

// Judge makes the checks.
func (c Cluster) Judge(checks []Check) Result {
	f := &found{result: Result{Findings: []Finding{}, Unjudged: []Unjudged{}, Checked: []string{}}}
	for _, check := range checks {
		f.check, f.node, f.place = check, "", ""
		f.result.Checked = append(f.result.Checked, check.Code)
		c.make(f)
	}
	slices.SortStableFunc(f.result.Findings, func(a, b Finding) int { return cmp.Compare(a.Severity.rank(), b.Severity.rank()) })
	return f.result
}

func (s Severity) rank() int { return slices.Index([]Severity{Critical, Warning, Notice}, s) }

// make makes the check of f.
func (c Cluster) make(f *found) {
	if f.check.cluster != nil || f.check.node != nil {
		for _, id := range c.Silent {
			f.node = id
			f.cannot("it did not answer")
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
			if f.ready(n) {
				f.check.node(f, n)
			}
		}
		return
	}
	p, ok := c.primary()
	switch {
	case !ok:
		f.cannot("no primary answers")
	case !f.ready(p):
	case f.check.primary != nil:
		f.check.primary(f, p)
	default:
		f.databases(p)
	}
}

// databases makes a check of each database.
func (f *found) databases(p Facts) {
	for _, d := range p.Databases {
		f.place = d.Name
		if i := slices.IndexFunc(p.Unread, func(u Unread) bool { return u.Database == d.Name }); i >= 0 {
			f.cannot(p.Unread[i].Error)
			continue
		}
		if f.oldEnough(p.Server.At, d.since(p)) {
			f.check.database(f, p, d)
		}
	}
}

// ready reports whether a node has counted what the check needs.
func (f *found) ready(n Facts) bool {
	if f.check.statements && !n.Counted {
		libraries := strings.Fields(strings.ReplaceAll(n.Server.Settings["shared_preload_libraries"], ",", " "))
		if !slices.Contains(libraries, "pg_stat_statements") {
			libraries = append(libraries, "pg_stat_statements")
		}
		f.cannot("statements are not counted: pgctl settings set shared_preload_libraries=" + strings.Join(libraries, ",") +
			", pgctl restart --all, and in a database: CREATE EXTENSION pg_stat_statements")
		return false
	}
	return f.oldEnough(n.Server.At, n.Server.Writer.Since)
}

// oldEnough reports whether something has been counted for as long as the check needs.
func (f *found) oldEnough(now, since time.Time) bool {
	if now.Sub(since) < f.check.after {
		f.cannot("it rests on what PostgreSQL has counted in " + words.Span(f.check.after) + ", and it has counted for less")
		return false
	}
	return true
}

// since is when a database began to count.
func (d Database) since(n Facts) time.Time {
	if d.Since != nil && d.Since.After(n.Server.Writer.Since) {
		return *d.Since
	}
	return n.Server.Writer.Since
}

func (c Cluster) primary() (Facts, bool) {
	i := slices.IndexFunc(c.Nodes, func(n Facts) bool { return !n.Server.Standby })
	if i < 0 {
		return Facts{}, false
	}
	return c.Nodes[i], true
}

// found collects what the checks say.
type found struct {
	result Result
	check  Check
	node   pgcluster.NodeID
	place  string // database
}

// add tells of something to mend by statements.
func (f *found) add(s Severity, problem, do string, sql ...string) {
	f.result.Findings = append(f.result.Findings, Finding{
		Code: f.check.Code, Severity: s, Node: f.node, Database: f.place, Problem: problem, Do: do, SQL: append([]string{}, sql...),
	})
}

// cannot says why the check is not judged. Several databases for one reason are one case.
func (f *found) cannot(why string) {
	u := Unjudged{f.check.Code, f.node, f.place, why}
	if !slices.Contains(f.result.Unjudged, u) {
		f.result.Unjudged = append(f.result.Unjudged, u)
	}
}

func seconds(s float64) string { return words.Span(time.Duration(s * float64(time.Second))) }

// share returns a part of a whole, or 0 of nothing.
func share(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return part / whole
}
