package hostfacts

import (
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tuning/checks"
)

// Counters returns this host's kernel counters. Counters that are unavailable are 0.
func Counters() checks.Host { return readCounters("/") }

// readCounters reads the counters from the proc directory under root, which is "/" except in tests.
func readCounters(root string) checks.Host {
	pages := map[string]int64{}
	for line := range strings.Lines(readText(root, "proc/meminfo")) {
		name, rest, _ := strings.Cut(line, ":")
		if fields := strings.Fields(rest); len(fields) > 0 {
			pages[name], _ = strconv.ParseInt(fields[0], 10, 64)
		}
	}
	tcp, tcpExt := parseCounterTable(readText(root, "proc/net/snmp"), "Tcp:"), parseCounterTable(readText(root, "proc/net/netstat"), "TcpExt:")
	return checks.Host{
		HugePages: pages["HugePages_Total"], HugePagesFree: pages["HugePages_Free"],
		Sent: tcp["OutSegs"], Resent: tcp["RetransSegs"], Overflows: tcpExt["ListenOverflows"],
	}
}

// parseCounterTable parses a header line and the line of numbers that follows it. Both lines start with prefix.
func parseCounterTable(text, prefix string) map[string]int64 {
	var names []string
	out := map[string]int64{}
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, prefix)
		switch fields := strings.Fields(rest); {
		case !ok:
		case names == nil:
			names = fields
		default:
			for i, f := range fields[:min(len(fields), len(names))] {
				out[names[i]], _ = strconv.ParseInt(f, 10, 64)
			}
		}
	}
	return out
}
