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

// reportStatements adds a finding for each of the first few statements that match.
func (n Facts) reportStatements(f *collector, matches func(Statement) bool, problem func(Statement) string, do string) {
	const most = 5
	left := most
	for _, s := range n.Statements {
		if s.Calls < minCalls || s.isUtility() || !matches(s) {
			continue
		}
		if left--; left < 0 {
			return
		}
		f.database = s.Database
		f.add(Notice, problem(s)+": "+s.shortText(), do)
	}
}

// isUtility reports whether s is a utility statement, whose duration does not depend on how it is written.
func (s Statement) isUtility() bool {
	word, _, _ := strings.Cut(strings.ToUpper(strings.TrimLeft(s.Text, "( ")), " ")
	return !slices.Contains([]string{"SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "TABLE", "VALUES"}, word)
}

// shortText returns the statement's text, truncated for display.
func (s Statement) shortText() string {
	const most = 160
	if r := []rune(s.Text); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s.Text
}

func checkSlowStatements(f *collector, n Facts) {
	const slow = 20 // ms
	n.reportStatements(f, func(s Statement) bool { return s.Mean >= slow },
		func(s Statement) string {
			return fmt.Sprintf("takes %.0f ms, %s, %s together", s.Mean, words.Counted(s.Calls, "time"), formatSeconds(s.Total/1000))
		},
		"EXPLAIN (ANALYZE, BUFFERS) says where its time goes")
}

func checkErraticStatements(f *collector, n Facts) {
	const minLongestMillis, minOutliers = 100, 10 // Require several slow calls, because each failover or restart causes one.
	n.reportStatements(f, func(s Statement) bool {
		return s.Longest >= minLongestMillis && s.Longest > 50*s.Mean && s.minSlowCalls() >= minOutliers
	}, func(s Statement) string {
		return fmt.Sprintf("takes %.2f ms, but at least %s of %s took far longer, up to %.0f ms", s.Mean, words.Count(s.minSlowCalls()), words.Counted(s.Calls, "call"), s.Longest)
	}, "it waited for a lock, for the disk, or had another plan: pgctl settings set log_lock_waits=on, and auto_explain, tell which")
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
		return fmt.Sprintf("comes %.0f times a second, for one row at most", share(float64(s.Calls), s.Since))
	}, "ask for all rows at once: WHERE id = ANY ($1), or a join")
}

func checkPlanningTime(f *collector, n Facts) {
	if n.Server.Settings["pg_stat_statements.track_planning"] != "on" {
		f.skip("planning is not timed: while you look into it, pgctl settings set pg_stat_statements.track_planning=on")
		return
	}
	n.reportStatements(f, func(s Statement) bool { return s.Planning > s.Total && s.Planning >= 10_000 },
		func(s Statement) string {
			return fmt.Sprintf("was planned for %s, and ran for %s", formatSeconds(s.Planning/1000), formatSeconds(s.Total/1000))
		}, "prepare it once for each connection, as most drivers can")
}

func checkJITTime(f *collector, n Facts) {
	n.reportStatements(f, func(s Statement) bool { return s.Compiling > 0.1*s.Total && s.Compiling >= 1000 },
		func(s Statement) string {
			return fmt.Sprintf("was JIT-compiled for %s of its time (%s)", words.Percent(share(s.Compiling, s.Total)), formatSeconds(s.Compiling/1000))
		}, "pgctl settings set jit=off")
}
