package netns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	maxFrame         = 10 + 14 + 1<<16 // virtio-net header, Ethernet header and an unsegmented packet
	maxDelayed       = 10_000          // queue length; further frames are dropped, as in a router
	portPollInterval = 10 * time.Millisecond
)

// delayLink routes a host's traffic through this process, which delays the outgoing frames. It replaces netem, which
// some kernels lack.
type delayLink struct {
	port       string      // the host's veth device, detached from the bridge
	inner      string      // this process's end of a new veth pair, whose other end is on the bridge
	sockets    [2]*os.File // raw packet sockets on port and on inner
	forwarders sync.WaitGroup
}

// Delay delays all packets that a host sends by d, until Heal is called. Every round trip to or from the host thus
// takes d longer.
func (n *Network) Delay(ctx context.Context, a pgcluster.NodeID, d time.Duration) error {
	return n.delayFrames(ctx, a, func([]byte) time.Duration { return d })
}

// DelayTo is like Delay, but affects only the packets that a sends to the hosts in to.
func (n *Network) DelayTo(ctx context.Context, a pgcluster.NodeID, d time.Duration, to ...pgcluster.NodeID) error {
	const destination = 10 + 14 + 16 // the offset of the IPv4 destination address in a frame
	delays := map[[4]byte]time.Duration{}
	for _, id := range to {
		h, err := n.host(id)
		if err != nil {
			return err
		}
		delays[netip.MustParseAddr(h.Address).As4()] = d
	}
	return n.delayFrames(ctx, a, func(frame []byte) time.Duration {
		if len(frame) < destination+4 {
			return 0
		}
		return delays[[4]byte(frame[destination:])]
	})
}

func (n *Network) delayFrames(ctx context.Context, a pgcluster.NodeID, delayOf func(frame []byte) time.Duration) error {
	h, err := n.host(a)
	if err != nil {
		return err
	}
	if n.delayLinks[a] != nil {
		return fmt.Errorf("the packets of %s are already delayed", a)
	}
	t := &delayLink{port: h.port, inner: h.port + "i"}
	lines := []string{
		"link add " + h.port + "o type veth peer name " + t.inner,
		// Disable ARP, so that this machine's kernel does not respond on this device in addition to the bridge.
		"link set " + t.inner + " up arp off",
		"link set " + h.port + " nomaster",
		"link set " + h.port + " arp off",
		"link set " + h.port + "o master " + n.name + " up",
	}
	if err := run(ctx, lines, "ip", "-batch", "-"); err != nil {
		return err
	}
	for i, device := range []string{t.port, t.inner} {
		if t.sockets[i], err = openDevice(device); err != nil {
			return errors.Join(err, n.removeDelayLink(ctx, t))
		}
	}
	t.forwarders.Go(func() { forwardFrames(t.sockets[0], t.sockets[1], delayOf) })
	t.forwarders.Go(func() { forwardFrames(t.sockets[1], t.sockets[0], func([]byte) time.Duration { return 0 }) })
	n.delayLinks[a] = t
	return awaitForwarding(ctx, h.port+"o")
}

// awaitForwarding waits until a bridge port is in the forwarding state. The kernel can take up to a second to notice
// that a link is up.
func awaitForwarding(ctx context.Context, port string) error {
	const forwarding = "3" // BR_STATE_FORWARDING
	tick := time.NewTicker(portPollInterval)
	defer tick.Stop()
	for {
		state, err := os.ReadFile(filepath.Join("/sys/class/net", port, "brport/state"))
		if err != nil {
			return fmt.Errorf("read the state of bridge port %s: %w", port, err)
		}
		if strings.TrimSpace(string(state)) == forwarding {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for port %s: %w", port, ctx.Err())
		case <-tick.C:
		}
	}
}

// removeDelays removes all delay links and reattaches their hosts to the bridge.
func (n *Network) removeDelays(ctx context.Context) error {
	var errs []error
	for id, t := range n.delayLinks {
		errs = append(errs, n.removeDelayLink(ctx, t))
		delete(n.delayLinks, id)
	}
	return errors.Join(errs...)
}

// stop closes the sockets and waits for the forwarding goroutines.
func (t *delayLink) stop() {
	for _, end := range t.sockets {
		if end != nil {
			_ = end.Close()
		}
	}
	t.forwarders.Wait()
}

func (n *Network) removeDelayLink(ctx context.Context, t *delayLink) error {
	t.stop()
	err := run(ctx, []string{
		"link del " + t.inner,
		"link set " + t.port + " up arp on",
		"link set " + t.port + " master " + n.name,
	}, "ip", "-batch", "-")
	if err != nil {
		return err
	}
	return awaitForwarding(ctx, t.port)
}

// openDevice returns a raw packet socket for a device. Each frame starts with a virtio-net header, so frames with
// offloaded checksums or segmentation can be forwarded unchanged.
func openDevice(name string) (*os.File, error) {
	device, err := net.InterfaceByName(name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	var protocol [2]byte
	binary.BigEndian.PutUint16(protocol[:], unix.ETH_P_ALL)
	allProtocols := binary.NativeEndian.Uint16(protocol[:])
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20), // the default drops most of a burst
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: allProtocols, Ifindex: device.Index}),
	)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// forwardFrames copies frames from one socket to the other with their delays, until from is closed.
func forwardFrames(from, to *os.File, delayOf func(frame []byte) time.Duration) {
	type frame struct {
		due   time.Time
		bytes []byte
	}
	queue := make(chan frame, maxDelayed)
	defer close(queue)
	go func() { // exits when the queue is closed
		for f := range queue {
			<-time.After(time.Until(f.due))
			_, _ = to.Write(f.bytes) // a failed write is equivalent to packet loss
		}
	}()
	buf := make([]byte, maxFrame)
	for {
		size, err := from.Read(buf)
		switch {
		case errors.Is(err, unix.ENETDOWN): // the link is only temporarily down
			continue
		case err != nil:
			return
		}
		d := delayOf(buf[:size])
		if d == 0 {
			_, _ = to.Write(buf[:size]) // as above
			continue
		}
		select {
		case queue <- frame{time.Now().Add(d), append([]byte(nil), buf[:size]...)}:
		default:
		}
	}
}
