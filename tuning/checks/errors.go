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
		remedy := "replace the node's data with a fresh copy: pgctl reclone " + string(n.Node)
		if !n.Server.Standby {
			remedy = "make another node the primary with pgctl switchover, then replace this node's data with a fresh copy: pgctl reclone " + string(n.Node)
		}
		f.database = d.Name
		f.add(Critical, fmt.Sprintf("%s had a wrong checksum: the disk, the disk controller or the memory is faulty", words.CountNoun(d.Corrupt, "page")),
			remedy+"; also check the host's hardware")
	}
}

func checkDeadlocks(f *collector, p Facts, d Database) {
	if d.Deadlocks > 0 {
		f.add(Notice, fmt.Sprintf("%s in %s; each deadlock aborted a transaction", words.CountNoun(d.Deadlocks, "deadlock"), words.CoarseDuration(p.Server.At.Sub(d.statsSince(p)))),
			"find the statements in PostgreSQL's log; make all transactions lock rows in the same order, and retry transactions that fail")
	}
}

func checkRollbacks(f *collector, _ Facts, d Database) {
	total := d.Commits + d.Rollbacks
	if rollbackShare := share(float64(d.Rollbacks), float64(total)); total >= 10_000 && rollbackShare > 0.1 {
		f.add(Notice, fmt.Sprintf("%s of %s transactions were rolled back", words.Percent(rollbackShare), words.Count(total)),
			"unless the application rolls back on purpose, check PostgreSQL's log for the errors that caused the rollbacks")
	}
}
