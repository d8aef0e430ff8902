package queries

import (
	"fmt"
	"strings"
)

// Latency is the latency histogram of one route.
type Latency struct {
	Route  string // method and path
	Upper  []float64
	Counts []uint64 // Counts[i] is the number of requests that took more than Upper[i-1] and at most Upper[i] seconds
}

// DelayedAcks finds routes that suffer from the interaction of Nagle's algorithm with delayed ACKs: the client holds
// back the second part of a request until the server's kernel sends its ACK after 40 ms. The symptom is a spike in the
// bucket from 25 to 50 ms with nearly empty neighbors.
func DelayedAcks(all []Latency) []Finding {
	const many, spikeFactor, delay = 100, 10, 0.04
	var out []Finding
	for _, l := range all {
		if strings.HasPrefix(l.Route, "GET ") {
			continue // A GET request has no body to hold back.
		}
		var total, at, beside uint64
		for i, n := range l.Counts {
			total += n
			if i == 0 || i+1 >= len(l.Counts) || l.Upper[i] < delay || l.Upper[i-1] >= delay {
				continue
			}
			at, beside = n, l.Counts[i-1]+l.Counts[i+1]
		}
		if at < many || at < spikeFactor*beside {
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
