package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

func statementChecks() []Check {
	return []Check{
		{Code: "slow-statements", Finds: "statements that are slow and frequent", needsStatements: true, node: checkSlowStatements},
		{Code: "erratic-statements", Finds: "statements that are usually fast and sometimes very slow", needsStatements: true, node: checkErraticStatements},
		{Code: "chatty-statements", Finds: "N+1 queries: one row at a time, many times a second", needsStatements: true, node: checkChattyStatements},
		{Code: "planning", Finds: "statements that take longer to plan than to run", needsStatements: true, node: checkPlanningTime},
		{Code: "compilation", Finds: "JIT compilation that costs more than it saves", needsStatements: true, node: checkJITTime},
	}
}

// minCalls is the number of calls from which a statement is checked.
const minCalls = 100

// reportStatements adds a finding for each of the first five statements that match. problem describes a statement's problem,
// and remedy is the suggested fix.
func (n Facts) reportStatements(f *collector, matches func(Statement) bool, problem func(Statement) string, remedy string) {
	const maxFindings = 5
	remaining := maxFindings
	for _, s := range n.Statements {
		if s.Calls < minCalls || s.isUtility() || !matches(s) {
			continue
		}
		if remaining--; remaining < 0 {
			return
		}
		f.database = s.Database
		f.add(Notice, problem(s)+": "+s.shortText(), remedy)
	}
}

// isUtility reports whether s is a utility statement, whose duration does not depend on how it is written.
func (s Statement) isUtility() bool {
	word, _, _ := strings.Cut(strings.ToUpper(strings.TrimLeft(s.Text, "( ")), " ")
	return !slices.Contains([]string{"SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "TABLE", "VALUES"}, word)
}

// shortText returns the statement's text, truncated for display.
func (s Statement) shortText() string {
	const maxRunes = 160
	if r := []rune(s.Text); len(r) > maxRunes {
		return string(r[:maxRunes]) + "…"
	}
	return s.Text
}

func checkSlowStatements(f *collector, n Facts) {
	const minMeanMillis = 20 // ms
	n.reportStatements(f, func(s Statement) bool { return s.Mean >= minMeanMillis },
		func(s Statement) string {
			return fmt.Sprintf("a statement takes %.0f ms on average and ran %s, for %s in total", s.Mean, words.CountNoun(s.Calls, "time"), formatSeconds(s.Total/1000))
		},
		"run EXPLAIN (ANALYZE, BUFFERS) to see where the statement spends its time")
}

func checkErraticStatements(f *collector, n Facts) {
	const minLongestMillis, minOutliers = 100, 10 // Require several slow calls, because each failover or restart causes one.
	n.reportStatements(f, func(s Statement) bool {
		return s.Longest >= minLongestMillis && s.Longest > 50*s.Mean && s.minSlowCalls() >= minOutliers
	}, func(s Statement) string {
		return fmt.Sprintf("a statement takes %.2f ms on average, but at least %s of %s took far longer, up to %.0f ms",
			s.Mean, words.Count(s.minSlowCalls()), words.CountNoun(s.Calls, "call"), s.Longest)
	}, "the slow calls waited for a lock or the disk, or had a different plan; to find the cause, run pgctl settings set log_lock_waits=on and use auto_explain")
}

// minSlowCalls returns a lower bound for the number of outlier calls. Fewer calls could not produce the observed
// variance, even if each had taken the maximum time.
func (s Statement) minSlowCalls() int64 {
	return int64(share(float64(s.Calls)*s.Deviation*s.Deviation, s.Longest*s.Longest))
}

func checkChattyStatements(f *collector, n Facts) {
	n.reportStatements(f, func(s Statement) bool {
		return share(float64(s.Calls), s.Since) >= 1000 && s.Rows <= s.Calls && strings.HasPrefix(strings.ToUpper(s.Text), "SELECT")
	}, func(s Statement) string {
		return fmt.Sprintf("a statement runs %.0f times per second and returns at most one row on average", share(float64(s.Calls), s.Since))
	}, "fetch all rows with one statement, using WHERE id = ANY ($1) or a join")
}

func checkPlanningTime(f *collector, n Facts) {
	if n.Server.Settings["pg_stat_statements.track_planning"] != "on" {
		f.skip("planning time is not tracked; to track it while you investigate, run pgctl settings set pg_stat_statements.track_planning=on")
		return
	}
	n.reportStatements(f, func(s Statement) bool { return s.Planning > s.Total && s.Planning >= 10_000 },
		func(s Statement) string {
			return fmt.Sprintf("a statement spent %s in planning and %s in execution", formatSeconds(s.Planning/1000), formatSeconds(s.Total/1000))
		}, "prepare the statement once per connection, which most drivers can do")
}

func checkJITTime(f *collector, n Facts) {
	n.reportStatements(f, func(s Statement) bool { return s.Compiling > 0.1*s.Total && s.Compiling >= 1000 },
		func(s Statement) string {
			return fmt.Sprintf("a statement spent %s of its time (%s) on JIT compilation", words.Percent(share(s.Compiling, s.Total)), formatSeconds(s.Compiling/1000))
		}, "disable JIT compilation with pgctl settings set jit=off")
}
