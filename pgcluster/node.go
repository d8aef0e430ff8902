package pgcluster

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Member describes one node of the cluster: the addresses at which other nodes reach it, and its tags.
type Member struct {
	ID       NodeID `json:"id"`
	Host     string `json:"host"`
	HTTPPort int    `json:"http_port"`
	RaftPort int    `json:"raft_port"`
	PGPort   int    `json:"pg_port"`

	Witness    bool   `json:"witness,omitempty"`    // votes in Raft and runs no PostgreSQL; its PGPort is not used
	Zone       string `json:"zone,omitempty"`       // failure domain, shared by hosts that may fail together
	Priority   int    `json:"priority,omitempty"`   // breaks ties between candidates for promotion; higher wins
	NoFailover bool   `json:"nofailover,omitempty"` // the node is never promoted
	NoSync     bool   `json:"nosync,omitempty"`     // commits never wait for the node, so it is promoted only on request
	Leaving    bool   `json:"leaving,omitempty"`    // the node is being removed; it is neither waited for nor promoted

	Delay time.Duration `json:"delay_ns,omitempty"` // intentional replay delay; implies NoSync and NoFailover
}

// Data reports whether the member runs PostgreSQL, that is, whether it is not a witness.
func (m Member) Data() bool { return !m.Witness }

// IsLoopback reports whether only the member's own host can reach the member's address.
func (m Member) IsLoopback() bool {
	ip, err := netip.ParseAddr(m.Host)
	return m.Host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// Ports that ParseMembers assumes where none is given.
const (
	DefaultHTTPPort = 8300
	DefaultRaftPort = 8400
	DefaultPGPort   = 5432
)

// HTTPAddr is where the member's xpd serves HTTP.
func (m Member) HTTPAddr() string { return net.JoinHostPort(m.Host, fmt.Sprint(m.HTTPPort)) }

// RaftAddr is where the member's xpd speaks Raft.
func (m Member) RaftAddr() string { return net.JoinHostPort(m.Host, fmt.Sprint(m.RaftPort)) }

// PGAddr is where the member's PostgreSQL listens.
func (m Member) PGAddr() string { return net.JoinHostPort(m.Host, fmt.Sprint(m.PGPort)) }

// String formats m in the syntax of ParseMembers.
func (m Member) String() string { return string(m.ID) + "=" + m.Addresses() + m.formatTags() }

// Addresses returns HOST:HTTP:RAFT:POSTGRES.
func (m Member) Addresses() string {
	host := m.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("%s:%d:%d:%d", host, m.HTTPPort, m.RaftPort, m.PGPort)
}

// At returns m with the host and the ports of o.
func (m Member) At(o Member) Member {
	m.Host, m.HTTPPort, m.RaftPort, m.PGPort = o.Host, o.HTTPPort, o.RaftPort, o.PGPort
	return m
}

// SameAddresses reports whether o has the addresses that m uses.
func (m Member) SameAddresses(o Member) bool { return slices.Equal(m.addrs(), m.At(o).addrs()) }

// FormatMembers formats a cluster definition in the syntax of ParseMembers.
func FormatMembers(members []Member) string {
	parts := make([]string, len(members))
	for i, m := range members {
		parts[i] = m.String()
	}
	return strings.Join(parts, ",")
}

// ParseMembers reads a cluster definition: comma-separated
// NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]… with an IPv6 host in brackets, such as
// n1=10.0.0.1,n2=10.0.0.2/zone=b,n3=[::1]:8300:8400:5432/witness. Tags are witness,
// zone=NAME, priority=NUMBER, delay=DURATION, nofailover and nosync. Members come back
// sorted by name; names and addresses must be distinct.
func ParseMembers(s string) ([]Member, error) {
	var members []Member
	addrs := map[string]NodeID{}
	for part := range strings.SplitSeq(s, ",") {
		m, err := ParseMember(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		for _, a := range m.addrs() {
			if other, taken := addrs[a]; taken {
				return nil, fmt.Errorf("cluster: %s and %s both use address %s", other, m.ID, a)
			}
			addrs[a] = m.ID
		}
		if slices.ContainsFunc(members, func(o Member) bool { return o.ID.Like(m.ID) }) {
			return nil, fmt.Errorf("cluster: node %s is listed twice", m.ID)
		}
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return members, nil
}

// addrs returns the addresses that m listens on. No other member may use them.
func (m Member) addrs() []string {
	if m.Witness {
		return []string{m.HTTPAddr(), m.RaftAddr()}
	}
	return []string{m.HTTPAddr(), m.RaftAddr(), m.PGAddr()}
}

// ParseMember reads one member as ParseMembers does.
func ParseMember(s string) (Member, error) {
	name, rest, ok := strings.Cut(s, "=")
	if !ok || rest == "" {
		return Member{}, fmt.Errorf("cluster member %q: expected NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…", s)
	}
	id, err := ParseNodeID(name)
	if err != nil {
		return Member{}, err
	}
	m := Member{ID: id, HTTPPort: DefaultHTTPPort, RaftPort: DefaultRaftPort, PGPort: DefaultPGPort}
	addr, tags, tagged := strings.Cut(rest, "/")
	if tagged {
		if m, err = m.WithTags(strings.Split(tags, "/")...); err != nil {
			return Member{}, fmt.Errorf("cluster member %q: %w", s, err)
		}
	}
	return m.withAddress(s, addr)
}

// withAddress returns m with the host and the ports in addr. The whole definition s is for error messages.
func (m Member) withAddress(s, addr string) (Member, error) {
	host, rest := addr, ""
	if strings.HasPrefix(addr, "[") {
		end := strings.Index(addr, "]")
		if end < 0 {
			return Member{}, fmt.Errorf("cluster member %q: missing ] after the IPv6 address", s)
		}
		host, rest = addr[1:end], strings.TrimPrefix(addr[end+1:], ":")
	} else if h, r, found := strings.Cut(addr, ":"); found {
		host, rest = h, r
	}
	m.Host = host
	if host == "" {
		return Member{}, fmt.Errorf("cluster member %q: the host is empty", s)
	}
	if strings.ContainsAny(host, " \t\r\n\"'#\\@") {
		return Member{}, fmt.Errorf("cluster member %q: %q is neither an IP address nor a host name", s, host)
	}
	if rest == "" {
		return m, nil
	}
	return m.withPorts(s, strings.Split(rest, ":"))
}

// withPorts returns m with the given HTTP, Raft and PostgreSQL ports, in that order. Omitted ports keep their values. The
// whole definition s is for error messages.
func (m Member) withPorts(s string, ports []string) (Member, error) {
	targets := []*int{&m.HTTPPort, &m.RaftPort, &m.PGPort}
	if len(ports) > len(targets) {
		return Member{}, fmt.Errorf("cluster member %q: more than three ports (an IPv6 host needs brackets)", s)
	}
	for i, p := range ports {
		var n int
		if _, err := fmt.Sscanf(p, "%d", &n); err != nil || n < 1 || n > 65535 || fmt.Sprint(n) != p {
			return Member{}, fmt.Errorf("cluster member %q: port %q is not a number from 1 to 65535", s, p)
		}
		*targets[i] = n
	}
	return m, nil
}
