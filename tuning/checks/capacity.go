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

const widenColumnAdvice = "widen it and the foreign keys to it, which rewrites the table under an exclusive lock; for a large one, fill a second column first"

// rateExhaustion returns the used share of a number range, its severity, and whether to report it.
func rateExhaustion(last, most int64) (used float64, s Severity, bad bool) {
	used, s = share(float64(last), float64(most)), Warning
	if used >= 0.9 {
		s = Critical
	}
	return used, s, used >= 0.75
}

func checkNumberExhaustion(f *collector, _ Facts, d Database) {
	checkSequenceExhaustion(f, d.Counters)
	for _, k := range d.Filled {
		used, s, bad := rateExhaustion(k.Last, k.Most)
		if !bad {
			continue
		}
		problem := fmt.Sprintf("%s.%s is at %s of %s (%s), as ANALYZE last saw it; no higher key fits", k.Table, k.Column, words.Count(k.Last), words.Count(k.Most), words.Percent(used))
		if k.Refers != "" {
			problem = fmt.Sprintf("%s.%s holds at most %s, and %s, which it refers to, is at %s; no row can refer to a higher key", k.Table, k.Column, words.Count(k.Most), k.Refers, words.Count(k.Last))
		}
		f.add(s, problem, widenColumnAdvice, fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE bigint", k.Table, k.Column))
	}
}

func checkSequenceExhaustion(f *collector, counters []Counter) {
	for _, c := range counters {
		used, s, bad := rateExhaustion(c.Last, c.Most)
		if !bad || c.Cycles {
			continue
		}
		if c.Table == "" || c.Type == "bigint" {
			f.add(s, fmt.Sprintf("the sequence %s is at %s of %s (%s)", c.Sequence, words.Count(c.Last), words.Count(c.Most), words.Percent(used)),
				"raise its maximum, if the columns that use it can hold more", fmt.Sprintf("ALTER SEQUENCE %s AS bigint NO MAXVALUE", c.Sequence))
			continue
		}
		f.add(s, fmt.Sprintf("%s.%s is at %s of %s (%s); after that no row can be added", c.Table, c.Column, words.Count(c.Last), words.Count(c.Most), words.Percent(used)),
			widenColumnAdvice, fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE bigint", c.Table, c.Column), fmt.Sprintf("ALTER SEQUENCE %s AS bigint", c.Sequence))
	}
}

func checkConnections(f *collector, n Facts) {
	most := n.intSetting("max_connections") - n.intSetting("superuser_reserved_connections")
	if used := share(float64(n.Server.Sessions), float64(most)); used >= 0.7 {
		s := Warning
		if used >= 0.9 {
			s = Critical
		}
		f.add(s, fmt.Sprintf("%s of %s connections are taken", words.Count(n.Server.Sessions), words.Count(most)),
			fmt.Sprintf("have clients keep fewer, or share them through a pooler; or pgctl settings set max_connections=%d, then pgctl restart --all", 2*n.intSetting("max_connections")))
	}
	for _, r := range n.Server.Roles {
		if used := share(float64(r.Used), float64(r.Limit)); used >= 0.9 {
			f.add(Warning, fmt.Sprintf("%s has %s of the %s connections that it may have", r.Role, words.Count(r.Used), words.Count(r.Limit)),
				"have its clients keep fewer, or let it have more", fmt.Sprintf("ALTER ROLE %s CONNECTION LIMIT %d", r.Role, 2*r.Limit))
		}
	}
}

func checkShortSessions(f *collector, p Facts, d Database) {
	took, since := d.SessionTime/max(1, float64(d.Sessions)), p.Server.At.Sub(d.statsSince(p))
	if perSecond := float64(d.Sessions) / since.Seconds(); perSecond < 1 || took >= 10 {
		return
	}
	f.add(Notice, fmt.Sprintf("%s in %s, each for %.1f seconds: to connect costs more than most statements", words.Counted(d.Sessions, "connection"), words.Span(since), took),
		"have clients keep their connections (a pool), or put a pooler before PostgreSQL")
}

func checkCacheMisses(f *collector, n Facts) {
	if n.Server.Settings["track_io_timing"] != "on" {
		f.skip("reads are not timed: pgctl settings set track_io_timing=on")
		return
	}
	for _, d := range n.Databases {
		hits, waits := share(float64(d.Hit), float64(d.Hit+d.Read)), share(d.ReadTime, d.ActiveTime)
		if d.Read < 100_000 || hits >= 0.99 || waits <= 0.1 {
			continue
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("statements spent %s of their time reading from disk: %s of %s pages were not in memory", words.Percent(waits), words.Count(d.Read), words.Count(d.Hit+d.Read)),
			"pgctl tune says what shared_buffers should be; missing indexes read much, too: pgctl tune checks missing-index")
	}
}

func checkTemporaryFiles(f *collector, n Facts) {
	for _, d := range n.Databases {
		since := n.Server.At.Sub(d.statsSince(n))
		if share(float64(d.TempBytes), since.Seconds()) <= float64(mib) {
			continue
		}
		most := ""
		own := slices.DeleteFunc(slices.Clone(n.Statements), func(s Statement) bool { return s.Database != d.Name || s.Temp == 0 })
		if len(own) > 0 {
			s := slices.MaxFunc(own, func(a, b Statement) int { return cmp.Compare(a.Temp, b.Temp) })
			most = fmt.Sprintf("; the most by: %s", s.shortText())
		}
		f.database = d.Name
		f.add(Notice, fmt.Sprintf("statements wrote %s to %s in %s, because work_mem did not hold what they sort or join%s", words.Size(d.TempBytes), words.Counted(d.TempFiles, "temporary file"), words.Span(since), most),
			fmt.Sprintf("give it to those that need it: SET work_mem = '%dMB' before them, or ALTER ROLE for the role that runs them", max(1, 4*n.intSetting("work_mem")/1024)))
	}
}

func checkSLRUMisses(f *collector, n Facts) {
	why := map[string]string{
		"Subtrans": "many savepoints in one transaction (or exceptions caught in PL/pgSQL) beside a long one", "MultiXactOffset": "many sessions that lock the same rows, as foreign keys do",
		"MultiXactMember": "many sessions that lock the same rows, as foreign keys do",
	}
	for _, c := range n.Server.Caches {
		perSecond := share(float64(c.Read), n.Server.At.Sub(c.Since).Seconds())
		if why[c.Name] == "" || perSecond < 10 {
			continue
		}
		f.add(Warning, fmt.Sprintf("PostgreSQL read %s from disk %.0f times a second, for which all sessions wait", c.Name, perSecond), "the cause is mostly "+why[c.Name]+"; pgctl tune checks long-transaction")
	}
}
