package hostfacts

import (
	"testing"

	"github.com/xpd-platform/xpd/tuning/checks"
)

func TestCounters(t *testing.T) {
	t.Parallel()
	got := readCounters(writeFakeRoot(t, map[string]string{
		"proc/net/snmp":    "Ip: Forwarding OutRequests\nIp: 1 7\nTcp: InSegs OutSegs RetransSegs\nTcp: 5 1000 20\n",
		"proc/net/netstat": "TcpExt: SyncookiesSent ListenOverflows\nTcpExt: 0 3\n",
	}))
	if want := (checks.Host{Sent: 1000, Resent: 20, Overflows: 3}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
