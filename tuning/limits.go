package tuning

import "strconv"

// wantedOpenFiles is LimitNOFILE in the packaged systemd unit. It covers 4,096 client connections, the connections
// between nodes, and PostgreSQL's files. PostgreSQL panics if it cannot open a WAL file.
const wantedOpenFiles = 65536

func recommendLimits(h Host) []Recommendation {
	if h.OpenFiles == 0 || h.OpenFiles >= wantedOpenFiles {
		return nil
	}
	return []Recommendation{{
		Name: "LimitNOFILE", Group: Limits, Current: strconv.FormatInt(h.OpenFiles, 10), Proposed: strconv.Itoa(wantedOpenFiles),
		Takes: Service, Percentile: "p99.9", Reason: "without free file descriptors, xpd refuses connections and PostgreSQL stops",
		Source: "systemd.exec(5), PostgreSQL's manual, 19.4.3", Confidence: Documented,
	}}
}
