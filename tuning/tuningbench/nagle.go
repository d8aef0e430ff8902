package tuningbench

import (
	"context"
	"errors"
	"io"
	"net"
)

// A request in two writes, and its answer.
const (
	half     = 16
	answered = 1
)

// socket is a client of a small server on loopback. PostgreSQL and its drivers turn Nagle's
// algorithm off themselves; proxies and programs in other languages may not.
type socket struct {
	to    string
	nagle bool
	whole bool     // one write
	conn  net.Conn // nil: a new one for each request
	stop  func() error
}

// sockets returns how to reach a server, which each connection has for itself, on a port
// that the kernel chooses.
func sockets(nagle, kept, whole bool) dialer {
	return func(ctx context.Context) (client, error) {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			answer(ln)
		}()
		s := socket{to: ln.Addr().String(), nagle: nagle, whole: whole, stop: func() error {
			err := ln.Close()
			<-done
			return err
		}}
		if kept {
			if s.conn, err = s.dial(ctx); err != nil {
				return nil, errors.Join(err, s.stop())
			}
		}
		return s, nil
	}
}

func (s socket) dial(ctx context.Context) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.to)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		err = tcp.SetNoDelay(!s.nagle)
	}
	return conn, err
}

func (s socket) do(ctx context.Context, _ int) (err error) {
	conn := s.conn
	if conn == nil {
		if conn, err = s.dial(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, conn.Close()) }()
	}
	parts := [][]byte{make([]byte, half), make([]byte, half)}
	if s.whole {
		parts = [][]byte{make([]byte, 2*half)} //nolint:mnd // both halves
	}
	for _, part := range parts {
		if _, err := conn.Write(part); err != nil {
			return err
		}
	}
	_, err = io.ReadFull(conn, make([]byte, answered))
	return err
}

func (s socket) close() error {
	var err error
	if s.conn != nil {
		err = s.conn.Close()
	}
	return errors.Join(err, s.stop())
}

// answer serves one connection after another until ln is closed.
func answer(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		request := make([]byte, 2*half) //nolint:mnd // both halves
		for err == nil {
			if _, err = io.ReadFull(conn, request); err == nil {
				_, err = conn.Write(request[:answered])
			}
		}
		_ = conn.Close() // the client has gone
	}
}
