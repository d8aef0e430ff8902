package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

func ofStatements() []Check {
	return []Check{
		{Code: "slow-statements", Finds: "statements that are slow and frequent", statements: true, node: slowStatements},
		{Code: "erratic-statements", Finds: "statements that are usually fast and sometimes very slow", statements: true, node: erraticStatements},
		{Code: "chatty-statements", Finds: "N+1 queries: one row at a time, many times a second", statements: true, node: chattyStatements},
		{Code: "planning", Finds: "statements that take longer to plan than to run", statements: true, node: planning},
		{Code: "compilation", Finds: "JIT compilation that costs more than it saves", statements: true, node: compilation},
	}
}

// Statements are looked at if they came so often.
const oftenEnough = 100

// worst adds the statements that are meant, at most a few, and says what they did.
func (n Facts) worst(f *found, meant func(Statement) bool, problem func(Statement) string, do string) {
	const most = 5
	left := most
	for _, s := range n.Statements {
		if s.Calls < oftenEnough || s.administers() || !meant(s) {
			continue
		}
		if left--; left < 0 {
			return
		}
		f.place = s.Database
		f.add(Notice, problem(s)+": "+s.short(), do)
	}
}

// administers reports whether a statement is no query: how long it takes is not up to its text.
func (s Statement) administers() bool {
	word, _, _ := strings.Cut(strings.ToUpper(strings.TrimLeft(s.Text, "( ")), " ")
	return !slices.Contains([]string{"SELECT", "WITH", "INSERT", "UPDATE", "DELETE", "MERGE", "TABLE", "VALUES"}, word)
}

// short is a statement's beginning.
func (s Statement) short() string {
	const most = 160
	if r := []rune(s.Text); len(r) > most {
		return string(r[:most]) + "…"
	}
	return s.Text
}

func slowStatements(f *found, n Facts) {
	const slow = 20 // ms
	n.worst(f, func(s Statement) bool { return s.Mean >= slow },
		func(s Statement) string {
			return fmt.Sprintf("takes %.0f ms, %s, %s together", s.Mean, words.Counted(s.Calls, "time"), seconds(s.Total/1000))
		},
		"EXPLAIN (ANALYZE, BUFFERS) says where its time goes")
}

func erraticStatements(f *found, n Facts) {
	const felt, often = 100, 10 // ms, times: each failover and restart is felt once
	n.worst(f, func(s Statement) bool {
		return s.Longest >= felt && s.Longest > 50*s.Mean && s.late() >= often
	}, func(s Statement) string {
		return fmt.Sprintf("takes %.2f ms, but at least %s of %s took far longer, up to %.0f ms", s.Mean, words.Count(s.late()), words.Counted(s.Calls, "call"), s.Longest)
	}, "it waited for a lock, for the disk, or had another plan: pgctl settings set log_lock_waits=on, and auto_explain, tell which")
}

// late is how many calls took far longer than the others, at least: fewer could not deviate so
// much in sum, even if each had been the longest.
func (s Statement) late() int64 {
	return int64(share(float64(s.Calls)*s.Deviation*s.Deviation, s.Longest*s.Longest))
}

func chattyStatements(f *found, n Facts) {
	n.worst(f, func(s Statement) bool {
		return share(float64(s.Calls), s.Since) >= 1000 && s.Rows <= s.Calls && strings.HasPrefix(strings.ToUpper(s.Text), "SELECT")
	}, func(s Statement) string {
		return fmt.Sprintf("comes %.0f times a second, for one row at most", share(float64(s.Calls), s.Since))
	}, "ask for all rows at once: WHERE id = ANY ($1), or a join")
}

func planning(f *found, n Facts) {
	if n.Server.Settings["pg_stat_statements.track_planning"] != "on" {
		f.cannot("planning is not timed: while you look into it, pgctl settings set pg_stat_statements.track_planning=on")
		return
	}
	n.worst(f, func(s Statement) bool { return s.Planning > s.Total && s.Planning >= 10_000 },
		func(s Statement) string {
			return fmt.Sprintf("was planned for %s, and ran for %s", seconds(s.Planning/1000), seconds(s.Total/1000))
		}, "prepare it once for each connection, as most drivers can")
}

func compilation(f *found, n Facts) {
	n.worst(f, func(s Statement) bool { return s.Compiling > 0.1*s.Total && s.Compiling >= 1000 },
		func(s Statement) string {
			return fmt.Sprintf("was JIT-compiled for %s of its time (%s)", words.Percent(share(s.Compiling, s.Total)), seconds(s.Compiling/1000))
		}, "pgctl settings set jit=off")
}
