package spec

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/pgcluster"
)

// NormalizeRules returns the pg_hba.conf rules in their canonical form, or their errors.
func NormalizeRules(lines []string) (rules []string, problems []Problem) {
	rules = slices.Clone(lines)
	for i, line := range lines {
		r, err := pgcluster.ParseHBARule(line)
		if err != nil {
			problems = append(problems, Path{"hba", strconv.Itoa(i)}.Problem("%v", err))
		}
		rules[i] = r.String()
	}
	return rules, problems
}

// DiffRules returns the fewest removals and additions that turn the rules before into the rules after. The order of
// rules matters, so a moved rule is removed and added.
func DiffRules(before, after []string) []Change {
	// common[i][j] is the length of the longest common subsequence of before[i:] and after[j:].
	common := make([][]int, len(before)+1)
	common[len(before)] = make([]int, len(after)+1)
	for i, old := range slices.Backward(before) {
		common[i] = make([]int, len(after)+1)
		for j, rule := range slices.Backward(after) {
			if common[i][j] = max(common[i+1][j], common[i][j+1]); old == rule {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	var changes []Change
	for i, j := 0, 0; i < len(before) || j < len(after); {
		switch {
		case i < len(before) && j < len(after) && before[i] == after[j]:
			i, j = i+1, j+1
		case j == len(after) || i < len(before) && common[i+1][j] >= common[i][j+1]:
			changes = append(changes, Change{Remove, fmt.Sprint("hba rule ", i+1), before[i]})
			i++
		default:
			changes = append(changes, Change{Add, fmt.Sprint("hba rule ", j+1), after[j]})
			j++
		}
	}
	return changes
}

// WarnAboutRules returns warnings for valid rules that probably do not do what their author expects. The argument tls
// is true if the nodes use TLS.
func WarnAboutRules(lines []string, tls bool) []Problem {
	var warnings []Problem
	var earlier []pgcluster.HBARule
	admits := false
	for i, line := range lines {
		r, _ := pgcluster.ParseHBARule(line) // NormalizeRules reports the errors.
		at := Path{"hba", strconv.Itoa(i)}
		covering := slices.IndexFunc(earlier, func(e pgcluster.HBARule) bool { return e.Covers(r) })
		switch {
		case covering >= 0:
			warnings = append(warnings, at.Problem("the rule has no effect, because rule %d matches the same connections first", covering+1))
		case !tls && r.Type == "hostssl":
			warnings = append(warnings, at.Problem("the nodes run without --tls-dir, so the rule matches only if you have configured ssl yourself"))
		case r.Method == "reject":
		case r.Method == "trust":
			warnings = append(warnings, at.Problem("trust admits clients without a password"))
		case tls && (r.Type == "host" || r.Type == "hostnossl"):
			warnings = append(warnings, at.Problem("the rule admits unencrypted connections: use hostssl to require TLS"))
		case admits && r.IsCatchAll():
			warnings = append(warnings, at.Problem("the rule still admits every role from every address: remove the rule to restrict access"))
		}
		earlier, admits = append(earlier, r), admits || r.Method != "reject"
	}
	if !admits {
		warnings = append(warnings, Path{"hba"}.Problem("no rule admits an application, so only xpd can connect"))
	}
	return warnings
}
