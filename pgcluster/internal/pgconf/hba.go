package pgconf

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// HBAConf renders pg_hba.conf. The local socket uses trust authentication, because only root and PostgreSQL's user can
// enter its directory. With TLS, the agent's roles must connect over TLS and need a client certificate in addition to
// the password.
//
// s holds the failover controller's choices: standbys may log in only if s.Serving is set, and s.Locked rejects the
// service role and applications. ad is the configuration of an existing server that xpd has adopted, or nil.
func (n Node) HBAConf(s Ordered, ad *Adopted) string {
	var b strings.Builder
	b.WriteString(header)
	b.WriteString("local all all trust\nlocal replication all trust\n") // Local backups use the replication rule.
	host, scram := n.connectionType(), "scram-sha-256"
	if n.TLS {
		scram += " clientcert=verify-ca"
	}
	for _, addr := range n.memberAddresses() {
		if s.Serving {
			fmt.Fprintf(&b, "%s replication %s %s %s\n", host, ReplicationRole, addr, scram)
		}
		if s.Serving && n.Version.SyncsSlots && n.Decodes() {
			fmt.Fprintf(&b, "%s %s %s %s %s\n", host, syncDatabase, ReplicationRole, addr, scram)
		}
		fmt.Fprintf(&b, "%s all %s %s %s\n", host, AdminRole, addr, scram)
	}
	if s.Locked {
		scram = "reject"
	}
	fmt.Fprintf(&b, "%s all %s all %s\n", host, ServiceRole, scram)
	if n.TLS { // An adopted rule must not admit these roles without TLS either.
		fmt.Fprintf(&b, "hostnossl all %s,%s,%s all reject\n", AdminRole, ReplicationRole, ServiceRole)
	}
	b.WriteString(n.applicationRules(s, ad))
	return b.String()
}

// applicationRules returns the rules for roles other than the agent's. These are the managed rules if the
// cluster has them, and otherwise the initial rules. The agent's rules come first and so take precedence. The
// result starts with a rule that rejects all other logins of the admin and replication roles. The result is empty if
// s.Locked is set or if there are no rules.
func (n Node) applicationRules(s Ordered, ad *Adopted) string {
	rules := n.initialRules(ad)
	if n.HBA != nil {
		rules = n.HBA.Rules
	}
	if len(rules) == 0 || s.Locked {
		return ""
	}
	return "host all " + AdminRole + "," + ReplicationRole + " all reject\n" + strings.Join(rules, "\n") + "\n"
}

// initialRules returns the adopted rules or, without adoption, one rule that admits any role with a password.
func (n Node) initialRules(ad *Adopted) []string {
	if ad != nil {
		return ad.HBA
	}
	return []string{n.connectionType() + " all all all scram-sha-256"}
}

// connectionType returns the pg_hba.conf connection type for TCP connections.
func (n Node) connectionType() string {
	if n.TLS {
		return "hostssl"
	}
	return "host"
}

// HostNames returns the members' host names that need DNS resolution.
func HostNames(members []pgcluster.Member) []string {
	var names []string
	for _, m := range members {
		if _, err := netip.ParseAddr(m.Host); err != nil && m.Host != "localhost" && !slices.Contains(names, m.Host) {
			names = append(names, m.Host)
		}
	}
	return names
}

// memberAddresses returns the members' addresses in pg_hba.conf syntax. A host name is used only until it is resolved,
// because PostgreSQL matches a name only if the reverse lookup of the client's address returns exactly that name.
func (n Node) memberAddresses() []string {
	var addrs []string
	for _, m := range slices.Concat(n.Members, n.Remote) {
		ip, err := netip.ParseAddr(m.Host)
		switch {
		case m.Host == "localhost":
			addrs = append(addrs, "127.0.0.0/8", "::1/128")
		case err == nil:
			addrs = append(addrs, hbaAddress(ip))
		case len(n.Hosts[m.Host]) > 0:
			for _, ip := range n.Hosts[m.Host] {
				addrs = append(addrs, hbaAddress(ip.Unmap()))
			}
		case slices.Contains([]string{"all", "samehost", "samenet"}, m.Host):
			addrs = append(addrs, `"`+m.Host+`"`) // Unquoted, these names are keywords that match many hosts.
		default:
			addrs = append(addrs, m.Host)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// hbaAddress formats a single host for pg_hba.conf. An IPv4 loopback address becomes the whole loopback network,
// because connections between loopback addresses always come from 127.0.0.1.
func hbaAddress(ip netip.Addr) string {
	if ip.Is4() && ip.IsLoopback() {
		return "127.0.0.0/8"
	}
	return netip.PrefixFrom(ip.WithZone(""), ip.BitLen()).String()
}

func identConf(ad *Adopted) string {
	if ad == nil || len(ad.Ident) == 0 {
		return header
	}
	return header + strings.Join(ad.Ident, "\n") + "\n"
}
