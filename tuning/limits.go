package tuning

import "strconv"

// openFiles is what the package's unit has: 4,096 connections of shops, those between nodes, and
// the files of PostgreSQL, which ends with a panic if it cannot open one of its WAL.
const openFiles = 65536

func limits(h Host) []Recommendation {
	if h.OpenFiles == 0 || h.OpenFiles >= openFiles {
		return nil
	}
	return []Recommendation{{
		Name: "LimitNOFILE", Group: Limits, Current: strconv.FormatInt(h.OpenFiles, 10), Proposed: strconv.Itoa(openFiles),
		Takes: Service, Percentile: "p99.9", Reason: "without free file descriptors, xpd refuses connections and PostgreSQL stops",
		Source: "systemd.exec(5), PostgreSQL's manual, 19.4.3", Confidence: Documented,
	}}
}
