package hostfacts

import (
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tuning/checks"
)

// Counters returns what the kernel of this host has counted. What it does not say is 0.
func Counters() checks.Host { return counters("/") }

func counters(root string) checks.Host {
	pages := map[string]int64{}
	for line := range strings.Lines(text(root, "proc/meminfo")) {
		name, rest, _ := strings.Cut(line, ":")
		if fields := strings.Fields(rest); len(fields) > 0 {
			pages[name], _ = strconv.ParseInt(fields[0], 10, 64)
		}
	}
	tcp, more := columns(text(root, "proc/net/snmp"), "Tcp:"), columns(text(root, "proc/net/netstat"), "TcpExt:")
	return checks.Host{
		HugePages: pages["HugePages_Total"], HugePagesFree: pages["HugePages_Free"],
		Sent: tcp["OutSegs"], Resent: tcp["RetransSegs"], Overflows: more["ListenOverflows"],
	}
}

// columns reads a line of names and the line of numbers that follows it.
func columns(text, kind string) map[string]int64 {
	var names []string
	out := map[string]int64{}
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, kind)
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
