package checks

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

func errorChecks() []Check {
	return []Check{
		{Code: "checksum-failures", Finds: "corrupt pages, found by data checksums", node: checkChecksumFailures},
		{Code: "deadlocks", Finds: "deadlocks between transactions", database: checkDeadlocks},
		{Code: "rollbacks", Finds: "a high share of transactions rolled back", minAge: hour, database: checkRollbacks},
	}
}

func checkChecksumFailures(f *collector, n Facts) {
	for _, d := range n.Databases {
		if d.Corrupt == 0 {
			continue
		}
		do := "replace its data by a copy: pgctl reclone " + string(n.Node)
		if !n.Server.Standby {
			do = "make another node primary, pgctl switchover, and then replace the data here by a copy: pgctl reclone " + string(n.Node)
		}
		f.database = d.Name
		f.add(Critical, fmt.Sprintf("%s had a wrong checksum: the disk, its controller or the memory is broken", words.Counted(d.Corrupt, "page")), do+"; and have the host looked at")
	}
}

func checkDeadlocks(f *collector, p Facts, d Database) {
	if d.Deadlocks > 0 {
		f.add(Notice, fmt.Sprintf("%s in %s, each of which ended a transaction", words.Counted(d.Deadlocks, "deadlock"), words.Span(p.Server.At.Sub(d.statsSince(p)))),
			"PostgreSQL's log names the statements; have all transactions lock rows in the same order, and repeat those that fail")
	}
}

func checkRollbacks(f *collector, _ Facts, d Database) {
	all := d.Commits + d.Rollbacks
	if part := share(float64(d.Rollbacks), float64(all)); all >= 10_000 && part > 0.1 {
		f.add(Notice, fmt.Sprintf("%s of %s transactions were rolled back", words.Percent(part), words.Count(all)), "PostgreSQL's log shows the errors that caused it, unless the application does so on purpose")
	}
}
