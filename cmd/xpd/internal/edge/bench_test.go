package edge_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"testing"
)

// BenchmarkTreatments sends requests for returning units over persistent connections. Its purpose is profiling (-cpuprofile), and
// its figures include the client. xpd bench --only edge measures a real process.
func BenchmarkTreatments(b *testing.B) {
	c := newCluster(b, false)
	c.start("columns", "user", nil)
	e := startEdge(b, c.edgeOptions())
	e.waitUntilLocal()
	requests := make([][]byte, 1000)
	for i := range requests {
		body := fmt.Sprintf(`{"unit":{"type":"user","id":"user-%d"}}`, i)
		requests[i] = fmt.Appendf(nil, "POST /v1/treatments HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
	b.SetParallelism(16)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		conn, err := net.Dial("tcp", e.addresses[0].String())
		if err != nil {
			b.Error(err)
			return
		}
		defer conn.Close()
		for in := bufio.NewReader(conn); pb.Next(); {
			_, _ = conn.Write(requests[rand.IntN(len(requests))]) // A failure shows in the response.
			resp, err := http.ReadResponse(in, nil)
			if err != nil || resp.StatusCode != http.StatusOK {
				b.Errorf("the response is %v, %v; want status 200", resp, err)
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
	})
	b.StopTimer()
}
