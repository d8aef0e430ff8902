package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
)

const subnets = 256 // the number of /24 networks in 10.97.0.0/16

// subnet is a /24 network that is reserved on this machine.
type subnet struct {
	no          int          // the x in 10.97.x.0/24
	reservation net.Listener // holds the reservation until it is closed or this process exits
}

// freeSubnet reserves a subnet that overlaps none of this machine's routes. The search starts at an offset that depends
// on the PID, so concurrent processes rarely compete.
func freeSubnet(ctx context.Context) (*subnet, error) {
	for i := range subnets {
		s := &subnet{no: (os.Getpid() + i) % subnets}
		free, err := s.isUnrouted(ctx)
		if err != nil {
			return nil, err
		}
		if !free {
			continue
		}
		// An abstract socket needs no file, and the kernel releases its name when the process exits.
		s.reservation, err = new(net.ListenConfig).Listen(ctx, "unix", "@xpd-netns-"+s.String())
		if err != nil {
			continue // another process has reserved the subnet
		}
		// Check again, because another process may have added routes and released the name since the first check.
		if free, err = s.isUnrouted(ctx); err == nil && free {
			return s, nil
		}
		if err := errors.Join(err, s.release()); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("all subnets 10.97.x.0/24 are in use")
}

// isUnrouted reports whether no route except a default route overlaps s.
func (s *subnet) isUnrouted(ctx context.Context) (bool, error) {
	for _, selector := range []string{"match", "root"} {
		routes, err := output(ctx, "ip", "-4", "-o", "route", "show", "table", "all", selector, s.String())
		if err != nil {
			return false, err
		}
		for line := range strings.Lines(routes) {
			if !strings.HasPrefix(line, "default ") {
				return false, nil
			}
		}
	}
	return true, nil
}

// release ends the reservation.
func (s *subnet) release() error { return s.reservation.Close() }

func (s *subnet) String() string { return fmt.Sprintf("10.97.%d.0/24", s.no) }

// host returns the address of host i. Host 0 is this process.
func (s *subnet) host(i int) string { return fmt.Sprintf("10.97.%d.%d", s.no, 10+i) }
