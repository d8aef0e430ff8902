package speed

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// patience is how long an answer may take, over a failover that nobody asked for.
const patience = 30 * time.Second

// request is what is sent, and what a good answer to it holds.
type request struct{ path, body, want string }

// caller sends requests to the servers of one service, over connections that it keeps.
type caller struct {
	name    string
	servers []*server
	people  *people // nil: it sends empty requests
}

// server is one address with its idle connections.
type server struct {
	addr   string
	tls    *tls.Config // may be nil
	header string      // lines that each request has

	mu   sync.Mutex
	idle []*connection // last used at the end
}

type connection struct {
	net.Conn

	in   *bufio.Reader
	out  []byte
	body bytes.Buffer
}

func newCaller(name string, urls []string, trust *tls.Config, header string, who *people) *caller {
	c := &caller{name: name, people: who}
	for _, u := range urls {
		_, addr, _ := strings.Cut(u, "://")
		c.servers = append(c.servers, &server{addr: addr, tls: trust, header: "Host: " + addr + "\r\n" + header})
	}
	return c
}

func (c *caller) close() {
	for _, s := range c.servers {
		for _, conn := range s.idle {
			_ = conn.Close() // nothing is under way
		}
		s.idle = nil
	}
}

// send returns the Server-Timing of a good answer.
func (s *server) send(ctx context.Context, r request) (timing string, err error) {
	c, err := s.take(ctx)
	if err != nil {
		return "", err
	}
	if timing, err = c.send(s.header, r); err != nil {
		return "", errors.Join(fmt.Errorf("%s at %s: %w", r.path, s.addr, err), c.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = append(s.idle, c)
	return timing, nil
}

func (s *server) take(ctx context.Context) (*connection, error) {
	s.mu.Lock()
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

// send writes the request in one piece. An http.Client would cost as much as the answer does.
func (c *connection) send(header string, r request) (timing string, err error) {
	if r.body == "" {
		c.out = fmt.Appendf(c.out[:0], "GET %s HTTP/1.1\r\n%s\r\n", r.path, header)
	} else {
		c.out = fmt.Appendf(c.out[:0], "POST %s HTTP/1.1\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", r.path, header, len(r.body), r.body)
	}
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	if _, err := c.Write(c.out); err != nil {
		return "", err
	}
	answer, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	c.body.Reset()
	if _, err := c.body.ReadFrom(answer.Body); err != nil {
		return "", err
	}
	if answer.StatusCode != http.StatusOK || !bytes.Contains(c.body.Bytes(), []byte(r.want)) {
		return "", fmt.Errorf("%s: %.300s", answer.Status, c.body.Bytes())
	}
	return answer.Header.Get("Server-Timing"), nil
}
