package queries

import (
	"fmt"
	"strings"
)

// Latency counts requests of one route by how long they took.
type Latency struct {
	Route  string // method and path
	Upper  []float64
	Counts []uint64 // at most so many seconds as Upper says, and more than the one before
}

// DelayedAcks finds routes whose requests wait for an acknowledgement that the kernel holds back
// for 40 ms: the sender's kernel keeps the second part of a request, or its client, until then
// (Nagle's algorithm). Nothing else makes many requests take 25 to 50 ms and hardly any a little
// more or less.
func DelayedAcks(all []Latency) []Finding {
	const many, alone, delay = 100, 10, 0.04
	var out []Finding
	for _, l := range all {
		if strings.HasPrefix(l.Route, "GET ") {
			continue // has no second part
		}
		var total, at, beside uint64
		for i, n := range l.Counts {
			total += n
			if i == 0 || i+1 >= len(l.Counts) || l.Upper[i] < delay || l.Upper[i-1] >= delay {
				continue
			}
			at, beside = n, l.Counts[i-1]+l.Counts[i+1]
		}
		if at < many || at < alone*beside {
			continue
		}
		out = append(out, Finding{
			Kind: DelayedAck, Route: l.Route,
			Problem: fmt.Sprintf("%d of %d requests took about 40 ms, and hardly any a little more or less: a client that sends a request in two parts waits that long for a delayed ACK (Nagle's algorithm)", at, total),
			Do: []string{
				"have the client set TCP_NODELAY, or send header and body in one write",
				"have a proxy in between do so: tcp_nodelay on (nginx), option http-no-delay (HAProxy)",
			},
		})
	}
	return out
}
