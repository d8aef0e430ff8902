package checks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
)

func capacityChecks() []Check {
	return []Check{
		{Code: "number-exhaustion", Finds: "sequences and integer columns close to overflow", database: checkNumberExhaustion},
		{Code: "connections", Finds: "connections close to max_connections or a role's limit", node: checkConnections},
		{Code: "short-sessions", Finds: "clients that connect for every statement", minAge: day, database: checkShortSessions},
		{Code: "cache-misses", Finds: "a low cache hit ratio: time spent reading pages from disk", minAge: day, node: checkCacheMisses},
		{Code: "temporary-files", Finds: "statements that spill to temporary files (work_mem)", minAge: hour, node: checkTemporaryFiles},
		{Code: "transaction-caches", Finds: "SLRU cache misses (subtransactions, multixacts)", minAge: hour, node: checkSLRUMisses},
	}
}

const widenColumnAdvice = "change the column and its foreign keys to bigint, which rewrites the table under an exclusive lock; " +
	"for a large table, backfill a second column first"

// rateExhaustion rates how close a counter's last value is to its limit. It returns last/limit and the severity. report is
// true if that share is at least 75 %, which warrants a finding.
func rateExhaustion(last, limit int64) (used float64, s Severity, report bool) {
	used, s = share(float64(last), float64(limit)), Warning
	if used >= 0.9 {
		s = Critical
	}
	return used, s, used >= 0.75
}

func checkNumberExhaustion(f *collector, _ Facts, d Database) {
	checkSequenceExhaustion(f, d.Counters)
	for _, k := range d.Filled {
		used, s, report := rateExhaustion(k.Last, k.Most)
		if !report {
			continue
		}
		problem := fmt.Sprintf("%s.%s had reached %s of its maximum %s (%s) at the last ANALYZE; a higher key will not fit",
			k.Table, k.Column, words.Count(k.Last), words.Count(k.Most), words.Percent(used))
		if k.Refers != "" {
			problem = fmt.Sprintf("%s.%s holds at most %s, but the referenced key %s has reached %s; no row can reference a key above that maximum",
				k.Table, k.Column, words.Count(k.Most), k.Refers, words.Count(k.Last))
		}
		f.add(s, problem, widenColumnAdvice, fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE bigint", k.Table, k.Column))
	}
}

func checkSequenceExhaustion(f *collector, counters []Counter) {
	for _, c := range counters {
		used, s, report := rateExhaustion(c.Last, c.Most)
		if !report || c.Cycles {
			continue
		}
		if c.Table == "" || c.Type == "bigint" {
			f.add(s, fmt.Sprintf("the sequence %s has reached %s of its maximum %s (%s)", c.Sequence, words.Count(c.Last), words.Count(c.Most), words.Percent(used)),
				"raise the sequence's maximum, if the columns that use the sequence can hold larger values",
				fmt.Sprintf("ALTER SEQUENCE %s AS bigint NO MAXVALUE", c.Sequence))
			continue
		}
		f.add(s, fmt.Sprintf("%s.%s has reached %s of its maximum %s (%s); at the maximum, inserts will fail",
			c.Table, c.Column, words.Count(c.Last), words.Count(c.Most), words.Percent(used)),
			widenColumnAdvice, fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE bigint", c.Table, c.Column), fmt.Sprintf("ALTER SEQUENCE %s AS bigint", c.Sequence))
	}
}

func checkConnections(f *collector, n Facts) {
	limit := n.intSetting("max_connections") - n.intSetting("superuser_reserved_connections")
	if used := share(float64(n.Server.Sessions), float64(limit)); used >= 0.7 {
		s := Warning
		if used >= 0.9 {
			s = Critical
		}
		f.add(s, fmt.Sprintf("%s of %s connections are in use", words.Count(n.Server.Sessions), words.Count(limit)),
			fmt.Sprintf("reduce the clients' connections or use a connection pooler; or run pgctl settings set max_connections=%d, then pgctl restart --all",
				2*n.intSetting("max_connections")))
	}
	for _, r := range n.Server.Roles {
		if used := share(float64(r.Used), float64(r.Limit)); used >= 0.9 {
			f.add(Warning, fmt.Sprintf("the role %s uses %s of its %s allowed connections", r.Role, words.Count(r.Used), words.Count(r.Limit)),
				"reduce the connections of the role's clients, or raise the role's limit", fmt.Sprintf("ALTER ROLE %s CONNECTION LIMIT %d", r.Role, 2*r.Limit))
		}
	}
}

func checkShortSessions(f *collector, p Facts, d Database) {
	meanSeconds, since := d.SessionTime/max(1, float64(d.Sessions)), p.Server.At.Sub(d.statsSince(p))
	if perSecond := float64(d.Sessions) / since.Seconds(); perSecond < 1 || meanSeconds >= 10 {
		return
	}
	f.add(Notice, fmt.Sprintf("clients opened %s in %s, for an average of %.1f seconds each; connecting costs more than most statements",
		words.CountNoun(d.Sessions, "connection"), words.CoarseDuration(since), meanSeconds),
		"use a connection pool in the clients, or put a connection pooler in front of PostgreSQL")
}

func checkCacheMisses(f *collector, n Facts) {
	if n.Server.Settings["track_io_timing"] != "on" {
		f.skip("I/O timing is disabled; to enable it, run pgctl settings set track_io_timing=on")
		return
	}
	for _, d := range n.Databases {
		hits, waits := share(float64(d.Hit), float64(d.Hit+d.Read)), share(d.ReadTime, d.ActiveTime)
		if d.Read < 100_000 || hits >= 0.99 || waits <= 0.1 {
			continue
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("statements spent %s of their time reading from disk: %s of %s pages were not in shared buffers",
			words.Percent(waits), words.Count(d.Read), words.Count(d.Hit+d.Read)),
			"run pgctl tune for the recommended shared_buffers; missing indexes also cause many reads, so run pgctl tune checks missing-index")
	}
}

func checkTemporaryFiles(f *collector, n Facts) {
	for _, d := range n.Databases {
		since := n.Server.At.Sub(d.statsSince(n))
		if share(float64(d.TempBytes), since.Seconds()) <= float64(mib) {
			continue
		}
		topWriter := ""
		writers := slices.DeleteFunc(slices.Clone(n.Statements), func(s Statement) bool { return s.Database != d.Name || s.Temp == 0 })
		if len(writers) > 0 {
			s := slices.MaxFunc(writers, func(a, b Statement) int { return cmp.Compare(a.Temp, b.Temp) })
			topWriter = fmt.Sprintf("; the statement that wrote the most: %s", s.shortText())
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("statements wrote %s to %s in %s, because their sorts or joins exceeded work_mem%s",
			words.Size(d.TempBytes), words.CountNoun(d.TempFiles, "temporary file"), words.CoarseDuration(since), topWriter),
			fmt.Sprintf("raise work_mem only for these statements: run SET work_mem = '%dMB' before them, or use ALTER ROLE for the role that runs them",
				max(1, 4*n.intSetting("work_mem")/1024)))
	}
}

func checkSLRUMisses(f *collector, n Facts) {
	causes := map[string]string{
		"Subtrans":        "many savepoints (or PL/pgSQL exception blocks) in one transaction, while a long transaction is open",
		"MultiXactOffset": "many sessions that lock the same rows, as foreign key checks do",
		"MultiXactMember": "many sessions that lock the same rows, as foreign key checks do",
	}
	for _, c := range n.Server.Caches {
		perSecond := share(float64(c.Read), n.Server.At.Sub(c.Since).Seconds())
		if causes[c.Name] == "" || perSecond < 10 {
			continue
		}
		f.add(Warning, fmt.Sprintf("PostgreSQL read pages of the SLRU cache %s from disk %.0f times per second, which makes all sessions wait", c.Name, perSecond),
			"the usual cause is "+causes[c.Name]+"; run pgctl tune checks long-transaction")
	}
}
