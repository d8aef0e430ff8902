// Package tcpport checks and reserves TCP ports for servers that run as child processes.
package tcpport

import (
	"context"
	"fmt"
	"net"
	"syscall"
)

// Probe returns the error that a server would get from listening at address, or nil if the address is free.
func Probe(ctx context.Context, address string) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// Reserve reserves a port until this process exits. It returns false if any process has already reserved the port. A
// reservation excludes only other callers of Reserve, and does not prevent a server from listening.
//
// The reservation is an abstract Unix socket, whose name is unique in the network namespace.
func Reserve(port int) bool {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	if err := syscall.Bind(fd, &syscall.SockaddrUnix{Name: fmt.Sprintf("@xpd-port-%d", port)}); err != nil {
		_ = syscall.Close(fd)
		return false
	}
	return true
}
