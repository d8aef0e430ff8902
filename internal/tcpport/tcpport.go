// Package tcpport checks and reserves TCP ports for servers that run as child processes.
package tcpport

import (
	"context"
	"errors"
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
	return errors.Join(stopListening(listener.(*net.TCPListener)), listener.Close())
}

// stopListening frees the listener's port at once. Close alone does not: a child process that another goroutine is
// starting has a copy of the socket until the child calls exec.
func stopListening(listener *net.TCPListener) error {
	socket, err := listener.SyscallConn()
	if err != nil {
		return err
	}
	return socket.Control(func(fd uintptr) {
		_ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) // After a failure, Close still frees the port a moment later.
	})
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
