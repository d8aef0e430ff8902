package queries

import (
	"fmt"
	"strings"
)

// Latency is the latency histogram of one route.
type Latency struct {
	Route  string    // method and path
	Upper  []float64 // the upper bounds of the buckets, in seconds
	Counts []uint64  // Counts[i] is the number of requests that took more than Upper[i-1] and at most Upper[i] seconds
}

// DelayedAcks finds routes that suffer from the interaction of Nagle's algorithm with delayed ACKs: the client holds
// back the second part of a request until the server's kernel sends its ACK after 40 ms. The symptom is a spike in the
// bucket from 25 to 50 ms with nearly empty neighbors.
func DelayedAcks(histograms []Latency) []Finding {
	const minRequests, spikeFactor, delay = 100, 10, 0.04 // delay is the kernel's delayed ACK timeout, in seconds.
	var out []Finding
	for _, l := range histograms {
		if strings.HasPrefix(l.Route, "GET ") {
			continue // A GET request has no body to hold back.
		}
		var total, spike, neighbors uint64
		for i, n := range l.Counts {
			total += n
			if i == 0 || i+1 >= len(l.Counts) || l.Upper[i] < delay || l.Upper[i-1] >= delay {
				continue
			}
			spike, neighbors = n, l.Counts[i-1]+l.Counts[i+1]
		}
		if spike < minRequests || spike < spikeFactor*neighbors {
			continue
		}
		out = append(out, Finding{
			Kind: DelayedAck, Route: l.Route,
			Problem: fmt.Sprintf("%d of %d requests took about 40 ms, and almost none took slightly more or less: "+
				"a client that sends a request in two parts waits 40 ms for a delayed ACK (Nagle's algorithm)", spike, total),
			Do: []string{
				"set TCP_NODELAY in the client, or send the header and the body in one write",
				"if a proxy forwards the requests, configure the proxy: tcp_nodelay on (nginx), option http-no-delay (HAProxy)",
			},
		})
	}
	return out
}
