package tuningbench

import (
	"context"
	"errors"
	"io"
	"net"
)

// Sizes in bytes. A request consists of two halves.
const (
	halfRequestSize = 16
	responseSize    = 1
)

// socketClient is a client of a minimal TCP server on the loopback interface. PostgreSQL and its drivers disable
// Nagle's algorithm, but proxies and other programs may not.
type socketClient struct {
	addr        string
	nagle       bool     // leave Nagle's algorithm enabled instead of setting TCP_NODELAY
	singleWrite bool     // send the request in one write
	conn        net.Conn // if nil, each request opens a new connection
	stop        func() error
}

// socketDialer returns a dialer that starts a separate server for each client, on an ephemeral port. nagle leaves
// Nagle's algorithm enabled, keepAlive reuses one connection for all requests, and singleWrite sends each request in one
// write instead of two.
func socketDialer(nagle, keepAlive, singleWrite bool) dialer {
	return func(ctx context.Context) (client, error) {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			serveRequests(ln)
		}()
		s := socketClient{addr: ln.Addr().String(), nagle: nagle, singleWrite: singleWrite, stop: func() error {
			err := ln.Close()
			<-done
			return err
		}}
		if keepAlive {
			if s.conn, err = s.dial(ctx); err != nil {
				return nil, errors.Join(err, s.stop())
			}
		}
		return s, nil
	}
}

func (s socketClient) dial(ctx context.Context) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addr)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		err = tcp.SetNoDelay(!s.nagle)
	}
	return conn, err
}

func (s socketClient) do(ctx context.Context, _ int) (err error) {
	conn := s.conn
	if conn == nil {
		if conn, err = s.dial(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, conn.Close()) }()
	}
	parts := [][]byte{make([]byte, halfRequestSize), make([]byte, halfRequestSize)}
	if s.singleWrite {
		parts = [][]byte{make([]byte, 2*halfRequestSize)} //nolint:mnd // both halves
	}
	for _, part := range parts {
		if _, err := conn.Write(part); err != nil {
			return err
		}
	}
	_, err = io.ReadFull(conn, make([]byte, responseSize))
	return err
}

func (s socketClient) close() error {
	var err error
	if s.conn != nil {
		err = s.conn.Close()
	}
	return errors.Join(err, s.stop())
}

// serveRequests serves one connection at a time until ln is closed.
func serveRequests(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		request := make([]byte, 2*halfRequestSize) //nolint:mnd // both halves
		for err == nil {
			if _, err = io.ReadFull(conn, request); err == nil {
				_, err = conn.Write(request[:responseSize])
			}
		}
		_ = conn.Close() // The client has disconnected.
	}
}
