package speed

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// requestTimeout is long enough for a request to survive an unexpected failover.
const requestTimeout = 30 * time.Second

// request is an HTTP request: a GET if body is empty, and otherwise a POST. A successful response must contain the text want.
type request struct{ path, body, want string }

// caller is a load generator for the servers of one service. It uses persistent connections.
type caller struct {
	name       string
	servers    []*server
	population *population // if nil, the caller sends empty requests
}

// server is one address with its idle connections.
type server struct {
	addr   string
	tls    *tls.Config // may be nil
	header string      // header lines that every request includes

	mu   sync.Mutex
	idle []*connection // most recently used last
}

type connection struct {
	net.Conn

	in     *bufio.Reader
	out    []byte       // reused buffer for the request
	body   bytes.Buffer // reused buffer for the response's body
	usedAt time.Time
}

// newCaller returns a load generator for the servers at urls. trust is nil for plain HTTP, header holds extra header lines that each
// end in CRLF, and users is nil for a load of empty requests.
func newCaller(name string, urls []string, trust *tls.Config, header string, users *population) *caller {
	c := &caller{name: name, population: users}
	for _, u := range urls {
		_, addr, _ := strings.Cut(u, "://")
		c.servers = append(c.servers, &server{addr: addr, tls: trust, header: "Host: " + addr + "\r\n" + header})
	}
	return c
}

func (c *caller) close() {
	for _, s := range c.servers {
		for _, conn := range s.idle {
			_ = conn.Close() // the connection is idle
		}
		s.idle = nil
	}
}

// send performs a request and returns the response's Server-Timing header.
func (s *server) send(ctx context.Context, r request) (timing string, err error) {
	return s.sendAndDecode(ctx, r, nil)
}

// sendAndDecode is send, and also decodes the JSON response into out, unless out is nil.
func (s *server) sendAndDecode(ctx context.Context, r request, out any) (timing string, err error) {
	c, err := s.acquireConn(ctx)
	if err != nil {
		return "", err
	}
	if timing, err = c.send(s.header, r); err == nil && out != nil {
		err = json.Unmarshal(c.body.Bytes(), out)
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("%s at %s: %w", r.path, s.addr, err), c.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.usedAt, s.idle = time.Now(), append(s.idle, c)
	return timing, nil
}

func (s *server) acquireConn(ctx context.Context) (*connection, error) {
	s.mu.Lock()
	const maxIdle = 30 * time.Second // A server closes a connection that has been idle for long.
	for len(s.idle) > 0 && time.Since(s.idle[0].usedAt) > maxIdle {
		_ = s.idle[0].Close() // the connection is idle
		s.idle = s.idle[1:]
	}
	if last := len(s.idle) - 1; last >= 0 {
		defer s.mu.Unlock()
		c := s.idle[last]
		s.idle = s.idle[:last]
		return c, nil
	}
	s.mu.Unlock()
	dial := new(net.Dialer).DialContext
	if s.tls != nil {
		dial = (&tls.Dialer{Config: s.tls}).DialContext
	}
	conn, err := dial(ctx, "tcp", s.addr)
	if err != nil {
		return nil, err
	}
	return &connection{Conn: conn, in: bufio.NewReader(conn)}, nil
}

// send writes the request with a single write and reads the response. It avoids http.Client, whose overhead would be as
// large as the server's work.
func (c *connection) send(header string, r request) (timing string, err error) {
	if r.body == "" {
		c.out = fmt.Appendf(c.out[:0], "GET %s HTTP/1.1\r\n%s\r\n", r.path, header)
	} else {
		c.out = fmt.Appendf(c.out[:0], "POST %s HTTP/1.1\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", r.path, header, len(r.body), r.body)
	}
	if err := c.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return "", err
	}
	if _, err := c.Write(c.out); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	c.body.Reset()
	if _, err := c.body.ReadFrom(response.Body); err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK || !bytes.Contains(c.body.Bytes(), []byte(r.want)) {
		return "", fmt.Errorf("%s: %.300s", response.Status, c.body.Bytes())
	}
	return response.Header.Get("Server-Timing"), nil
}
