package queries

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Plan summarizes the query plan of a statement.
type Plan struct {
	Cost  float64
	Scans []Scan
}

// Scan is a plan node that reads a table.
type Scan struct {
	Schema, Table string
	Alias         string
	Indexes       []string // empty for a sequential scan
	Rows          float64  // estimated number of result rows
	Conditions    []string // the conjuncts of the scan's conditions, as PostgreSQL prints them
}

// planNode is a node in the output of EXPLAIN (FORMAT JSON, VERBOSE).
type planNode struct {
	Type    string     `json:"Node Type"`
	Schema  string     `json:"Schema"`
	Table   string     `json:"Relation Name"`
	Alias   string     `json:"Alias"`
	Index   string     `json:"Index Name"`
	Cond    string     `json:"Index Cond"`
	Recheck string     `json:"Recheck Cond"`
	Filter  string     `json:"Filter"`
	Rows    float64    `json:"Plan Rows"`
	Cost    float64    `json:"Total Cost"`
	Plans   []planNode `json:"Plans"`
}

// ParsePlan parses the output of EXPLAIN (FORMAT JSON, VERBOSE).
func ParsePlan(output []byte) (Plan, error) {
	var plans []struct {
		Plan planNode `json:"Plan"`
	}
	if err := json.Unmarshal(output, &plans); err != nil {
		return Plan{}, fmt.Errorf("parse the output of EXPLAIN: %w", err)
	}
	if len(plans) != 1 {
		return Plan{}, errors.New("parse the output of EXPLAIN: expected exactly one plan")
	}
	p := Plan{Cost: plans[0].Plan.Cost}
	plans[0].Plan.collectScans(&p.Scans)
	return p, nil
}

func (n planNode) collectScans(out *[]Scan) {
	if n.Table != "" && n.Type != "ModifyTable" {
		s := Scan{Schema: n.Schema, Table: n.Table, Alias: n.Alias, Rows: n.Rows, Indexes: n.usedIndexes()}
		for _, text := range []string{n.Cond, n.Recheck, n.Filter} {
			for _, c := range splitConditions(text) {
				s.Conditions = append(s.Conditions, c.sql)
			}
		}
		*out = append(*out, s)
	}
	for _, p := range n.Plans {
		p.collectScans(out)
	}
}

// usedIndexes returns the indexes of a scan. For a bitmap scan, the child nodes name them.
func (n planNode) usedIndexes() []string {
	var out []string
	if n.Index != "" {
		out = append(out, n.Index)
	}
	for _, p := range n.Plans {
		if p.Table == "" {
			out = append(out, p.usedIndexes()...)
		}
	}
	return out
}

// readsSameTable reports whether two scans read the same table under the same alias.
func (s Scan) readsSameTable(o Scan) bool {
	return s.Alias == o.Alias && s.Schema == o.Schema && s.Table == o.Table
}

// usesIndex reports whether p has a scan that reads the table of s through the index and applies none of the excluded
// conditions.
func (p Plan) usesIndex(s Scan, index string, excluded []string) bool {
	return slices.ContainsFunc(p.Scans, func(scan Scan) bool {
		return s.readsSameTable(scan) && slices.Contains(scan.Indexes, index) &&
			!slices.ContainsFunc(scan.Conditions, func(c string) bool { return slices.Contains(excluded, c) })
	})
}
