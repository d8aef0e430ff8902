package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/internal/tcpport"
	"github.com/xpd-platform/xpd/pgcluster"
)

// DefaultBasePort is the default HTTP port of the first node. With it, Raft ports start at 8401 and PostgreSQL ports at 5501.
const DefaultBasePort = 8301

// Offsets of the Raft and PostgreSQL ports from the base port, and the maximum number of nodes.
const (
	raftOffset = 100
	pgOffset   = -2800
	maxNodes   = 50
)

// The range of automatically chosen base ports. All resulting ports are below Linux's ephemeral ports, so outgoing
// connections cannot take them.
const (
	freeBaseMin   = 17800
	freeBaseMax   = 32600
	freeBaseTries = 200
)

// PortError means that another program uses one of the cluster's ports.
type PortError struct {
	Node pgcluster.NodeID
	Use  string // the port's purpose: HTTP, Raft, PostgreSQL or an endpoint
	Port int
}

func (e *PortError) Error() string {
	if low, high := ephemeralPortRange(); low <= e.Port && e.Port <= high && !hasListener(e.Port) {
		return fmt.Sprintf("port %d, the %s port of %s, is in use by an outgoing connection (this system's ephemeral ports are %d to %d): "+
			"try again in a minute, or create a new cluster with --base-port %d or lower",
			e.Port, e.Use, e.Node, low, high, (low-raftOffset-maxNodes)/1000*1000)
	}
	return fmt.Sprintf("port %d, the %s port of %s, is in use by another program: stop that program, or create a new cluster with a different --base-port",
		e.Port, e.Use, e.Node)
}

// Ports returns the nodes n1, n2, … on loopback. Their HTTP ports start at base, their Raft ports at base+100, and their
// PostgreSQL ports at base−2800.
func Ports(base, nodes int) ([]pgcluster.Member, error) {
	if nodes < 1 || nodes > maxNodes {
		return nil, fmt.Errorf("a local cluster must have 1 to %d nodes, not %d", maxNodes, nodes)
	}
	if low, high := 1024-pgOffset, 65535-raftOffset-nodes; base < low || base > high {
		return nil, fmt.Errorf("--base-port %d is out of range: use %d to %d, so that all ports of the cluster are valid", base, low, high)
	}
	members := make([]pgcluster.Member, nodes)
	for i := range members {
		members[i] = pgcluster.Member{
			ID:       pgcluster.NodeID("n" + strconv.Itoa(i+1)),
			Host:     "127.0.0.1",
			HTTPPort: base + i, RaftPort: base + raftOffset + i, PGPort: base + pgOffset + i,
		}
	}
	return members, nil
}

// membersOnHosts returns one node for each host, all with the default ports.
func membersOnHosts(hosts []Host) []pgcluster.Member {
	members := make([]pgcluster.Member, len(hosts))
	for i, h := range hosts {
		members[i] = pgcluster.Member{
			ID:       pgcluster.NodeID("n" + strconv.Itoa(i+1)),
			Host:     h.Address,
			HTTPPort: pgcluster.DefaultHTTPPort, RaftPort: pgcluster.DefaultRaftPort, PGPort: pgcluster.DefaultPGPort,
		}
	}
	return members
}

// membersOnFreePorts tries random base ports until it has reserved all ports of the cluster. The reservation keeps
// other clusters from choosing a port while its server is not running.
func membersOnFreePorts(o Options) ([]pgcluster.Member, error) {
	for range freeBaseTries {
		base := freeBaseMin + rand.IntN(freeBaseMax-freeBaseMin)
		members, err := Ports(base, o.Nodes)
		if err != nil {
			return nil, err
		}
		candidate := &Cluster{o: o, initialMembers: members}
		if !slices.ContainsFunc(members, func(m pgcluster.Member) bool { return !reservePorts(m, candidate.endpointPorts(m.ID)...) }) {
			return members, nil
		}
	}
	return nil, errors.New("found no free ports for the cluster")
}

// chooseMembers returns the recorded nodes of an existing directory, or chooses the nodes of a new directory. Existing
// nodes must keep their addresses, because Raft has stored them.
func chooseMembers(dir string, o Options) ([]pgcluster.Member, error) {
	path := filepath.Join(dir, membersFile)
	text, err := os.ReadFile(path)
	switch {
	case err == nil:
		members, err := pgcluster.ParseMembers(strings.TrimSpace(string(text)))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if recorded := members[0].HTTPPort; o.BasePort != 0 && o.BasePort != recorded {
			return nil, fmt.Errorf("the cluster in %s was created with --base-port %d, which cannot change: use that port, or choose another directory", dir, recorded)
		}
		return members, nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read the cluster's node list: %w", err)
	}
	var members []pgcluster.Member
	switch {
	case len(o.Hosts) > 0:
		members, err = membersOnHosts(o.Hosts), nil
	case o.BasePort == 0:
		members, err = membersOnFreePorts(o)
	default:
		members, err = Ports(o.BasePort, o.Nodes)
	}
	for i := max(0, len(members)-o.Witnesses); i < len(members); i++ {
		members[i].Witness = true
	}
	return members, err
}

// recordMembers saves the members in the cluster's directory for later runs.
func (c *Cluster) recordMembers() error {
	path := filepath.Join(c.dir, membersFile)
	if err := os.WriteFile(path, []byte(pgcluster.FormatMembers(c.currentMembers())+"\n"), 0o644); err != nil { //nolint:gosec // the file is not secret
		return fmt.Errorf("record the cluster's nodes: %w", err)
	}
	return nil
}

// checkPorts returns a *PortError for the first port that another program uses. It ignores a PostgreSQL server of this
// cluster that has outlived its xpd. It skips clusters with dedicated Hosts, where no other programs run.
func (c *Cluster) checkPorts() error {
	if len(c.o.Hosts) > 0 {
		return nil
	}
	for _, m := range c.currentMembers() {
		for _, taken := range takenPorts(m, c.endpointPorts(m.ID)...) {
			if taken.Use == usePG && c.nodes[m.ID].isPostgresRunning() {
				continue
			}
			return &taken
		}
	}
	return nil
}

const usePG = "PostgreSQL"

// portsOf returns the ports of m and the extra ports, each as the error to report if the port is in use.
func portsOf(m pgcluster.Member, extra []PortError) []PortError {
	return append([]PortError{{m.ID, "HTTP", m.HTTPPort}, {m.ID, "Raft", m.RaftPort}, {m.ID, usePG, m.PGPort}}, extra...)
}

// reservePorts reserves the ports of m and the extra ports until this process exits. It returns false if a port is
// already reserved or in use.
func reservePorts(m pgcluster.Member, extra ...PortError) bool {
	for _, p := range portsOf(m, extra) {
		if !tcpport.Reserve(p.Port) {
			return false
		}
	}
	return len(takenPorts(m, extra...)) == 0
}

// takenPorts returns the ports of m, including the extra ports, that are in use.
//
//nolint:contextcheck,nolintlint // probing an IP address does not block; contextcheck reads this directive itself
func takenPorts(m pgcluster.Member, extra ...PortError) []PortError {
	var taken []PortError
	for _, p := range portsOf(m, extra) {
		if tcpport.Probe(context.Background(), net.JoinHostPort(m.Host, strconv.Itoa(p.Port))) != nil {
			taken = append(taken, p)
		}
	}
	return taken
}

// ephemeralPortRange returns the range of local ports for outgoing connections, or 0, 0 if it is unknown.
func ephemeralPortRange() (low, high int) {
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(string(text), &low, &high) // unparsed values stay 0
	}
	return low, high
}

// hasListener reports whether a socket is listening on a TCP port.
func hasListener(port int) bool {
	const listening = "0A" // the state TCP_LISTEN in /proc/net/tcp
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table) // the system may have no IPv6
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 3 && f[3] == listening && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) {
				return true
			}
		}
	}
	return false
}
