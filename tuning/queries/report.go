package queries

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Report holds one node's findings about the statements that its PostgreSQL runs.
//
//openapi:name NodeQueries
type Report struct {
	Node       pgcluster.NodeID `json:"node"`
	Statements int              `json:"statements"` // The number of statements that were examined.
	Findings   []Finding        `json:"findings"`
	Notes      []string         `json:"notes"` // What could not be examined, and how to fix that.
}

// Kind is the type of a finding.
type Kind string

// Kinds of findings.
const (
	Spelling Kind = "spelling" // the form of a condition prevents the use of a partial index
	Constant Kind = "constant" // the statement has a parameter where a partial index has a constant

	MissingIndex Kind = "missing index"
	Redundant    Kind = "redundant index"
	DelayedAck   Kind = "delayed acknowledgement"
)

// Finding is a suggestion that would make statements faster.
//
//openapi:name QueryFinding
type Finding struct {
	Kind     Kind   `json:"kind"`            // One of spelling, constant, missing index, redundant index and delayed acknowledgement.
	Route    string `json:"route,omitempty"` // The API route, if the finding is about requests.
	Database string `json:"database,omitempty"`
	Role     string `json:"role,omitempty"` // The role that runs the statement.
	Table    string `json:"table,omitempty"`
	Index    string `json:"index,omitempty"`

	Statement string  `json:"statement,omitempty"` // The statement, with parameters in place of constants.
	Rewritten string  `json:"rewritten,omitempty"` // The statement in a form for which PostgreSQL uses the index.
	Meaning   Meaning `json:"meaning,omitempty"`   // How the rewritten statement compares: same, nulls differ, or one value.
	Calls     float64 `json:"calls_per_day,omitempty"`
	Mean      float64 `json:"mean_ms,omitempty"`
	Saved     float64 `json:"saved_ms_per_day,omitempty"` // The estimated execution time that the fix would save.
	Cost      float64 `json:"cost,omitempty"`             // The cost of the plan according to EXPLAIN.
	NewCost   float64 `json:"new_cost,omitempty"`         // The cost of the rewritten statement's plan.

	Problem string   `json:"problem"`
	Do      []string `json:"do"` // Alternative fixes. Any one of them is enough.
}

// minCostRatio is the factor by which a new plan must be cheaper. Cost estimates are too imprecise for smaller factors.
const minCostRatio = 2

// Worthwhile reports whether p is so much cheaper than the original plan that the difference is worth reporting.
func (p Plan) Worthwhile(original Plan) bool { return p.Cost*minCostRatio <= original.Cost }

// Finding returns the finding for a partial index that a statement almost uses, given the plans of the original
// statement (oldPlan) and of the rewritten statement (newPlan).
func (m Miss) Finding(s Statement, rewritten string, oldPlan, newPlan Plan) Finding {
	f := Finding{
		Kind: Spelling, Database: s.Database, Role: s.Role, Table: m.Index.Schema + "." + m.Index.Table, Index: m.Index.Name,
		Statement: s.Text, Rewritten: rewritten, Meaning: m.worstMeaning(), Calls: s.CallsPerDay, Mean: s.Mean,
		Saved: s.CallsPerDay * s.Mean * (1 - newPlan.Cost/oldPlan.Cost), Cost: oldPlan.Cost, NewCost: newPlan.Cost,
	}
	if f.Meaning == OneValue {
		f.Kind = Constant
	}
	var from, to []string
	for _, c := range m.Changes {
		from = append(from, c.From)
		to = append(to, strings.ReplaceAll(c.To, columnPlaceholder, c.Column))
	}
	oldCondition, newCondition := strings.Join(from, " and "), strings.Join(to, " and ")
	switch f.Meaning {
	case Same:
		f.Problem = fmt.Sprintf("the partial index contains only rows WHERE %s, and the planner cannot prove that %s implies this", m.Index.Predicate, oldCondition)
		f.Do = []string{fmt.Sprintf("rewrite the condition as %s, which returns the same result", newCondition), m.matchingIndexSQL()}
	case NullsDiffer:
		f.Problem = fmt.Sprintf("the partial index contains only rows WHERE %s, which differs from the condition %s for rows in which %s is NULL",
			m.Index.Predicate, oldCondition, m.nullableColumn())
		f.Do = []string{
			fmt.Sprintf("rewrite the condition as %s; this changes the result for rows with NULL, so decide first whether that is acceptable", newCondition),
			m.matchingIndexSQL(),
		}
	case OneValue:
		f.Problem = fmt.Sprintf("the partial index contains only rows WHERE %s. After five executions of a prepared statement, "+
			"PostgreSQL may switch to a generic plan for any value of %s, which cannot use the index", m.Index.Predicate, m.parameters())
		f.Do = []string{
			fmt.Sprintf("rewrite the condition as %s wherever the parameter always has this value", newCondition),
			fmt.Sprintf("ALTER ROLE %s IN DATABASE %s SET plan_cache_mode = force_custom_plan", quoteIdentifier(s.Role), quoteIdentifier(s.Database)),
		}
	}
	return f
}

// fullScanShare is the minimum share of a table's pages that indicates a full scan. It is below 1 because the table may
// have grown.
const fullScanShare = 0.8

// Likely reports whether real calls of s probably fail to use the partial index. For a rewrite that replaces a parameter with a
// constant (OneValue), the text cannot show that, because pg_stat_statements displays constants as parameters too. Likely then
// decides by the number of blocks that the calls read. For all other rewrites it returns true.
func (m Miss) Likely(s Statement, newPlan Plan) bool {
	if m.worstMeaning() != OneValue {
		return true
	}
	if len(m.Scan.Indexes) == 0 {
		return s.Blocks >= fullScanShare*m.pages
	}
	const slack = 10 // allows for row estimates that are ten times too low, and for index blocks
	i := slices.IndexFunc(newPlan.Scans, m.Scan.readsSameTable)
	return i >= 0 && s.Blocks > slack*(newPlan.Scans[i].Rows+1)
}

// worstMeaning returns the most significant effect that any rewritten condition has on the statement's result: OneValue (equal
// only for one parameter value), then NullsDiffer (different for NULLs), then Same.
func (m Miss) worstMeaning() Meaning {
	out := Same
	for _, c := range m.Changes {
		if c.Means == OneValue || c.Means == NullsDiffer && out == Same {
			out = c.Means
		}
	}
	return out
}

// nullableColumn returns the first column whose rewritten condition treats NULL differently, or "".
func (m Miss) nullableColumn() string {
	for _, c := range m.Changes {
		if c.Means == NullsDiffer {
			return c.Column
		}
	}
	return ""
}

// parameters lists the parameters that the rewrites replace with constants, such as "$1 and $2".
func (m Miss) parameters() string {
	var out []string
	for _, c := range m.Changes {
		if c.parameter != "" {
			out = append(out, c.parameter)
		}
	}
	return strings.Join(out, " and ")
}

// matchingIndexSQL returns the alternative to a rewrite: an index whose predicate matches the statement as it is.
func (m Miss) matchingIndexSQL() string {
	var parts []string
	for _, part := range splitConditions(m.Index.Predicate) {
		sql := part.sql
		for _, c := range m.Changes {
			if c.predicatePart == part.sql && c.matchingPredicate != "" {
				sql = c.matchingPredicate
			}
		}
		parts = append(parts, "("+sql+")")
	}
	return fmt.Sprintf("CREATE INDEX CONCURRENTLY ON %s WHERE %s", m.Index.Definition, strings.Join(parts, " AND "))
}

// quoteIdentifier quotes a name if SQL requires it.
func quoteIdentifier(name string) string {
	plain := func(r rune) bool { return r == '_' || r >= 'a' && r <= 'z' }
	if prefixLength(name, func(r rune) bool { return plain(r) || isDigit(r) }) == len(name) && prefixLength(name, plain) > 0 && !slices.Contains(reservedWords(), name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// reservedWords returns the keywords that PostgreSQL accepts as names only in quotes.
func reservedWords() []string {
	return strings.Fields(`all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation column
		concurrently constraint create cross current_catalog current_date current_role current_schema current_time current_timestamp current_user
		default deferrable desc distinct do else end except false fetch for foreign freeze from full grant group having ilike in initially inner
		intersect into is isnull join lateral leading left like limit localtime localtimestamp natural not notnull null offset on only or order
		outer overlaps placing primary references returning right select session_user similar some symmetric system_user table tablesample then to
		trailing true union unique user using variadic verbose when where window with`)
}
