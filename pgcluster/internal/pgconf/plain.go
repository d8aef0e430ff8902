package pgconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// OwnRoles returns the names of the roles that xpd creates.
func OwnRoles() []string { return []string{AdminRole, ReplicationRole, ServiceRole} }

// MarkerFiles returns the names of the files that this package keeps in PGDATA.
func MarkerFiles() []string { return []string{adoptedFile, noProgramsFile, statementsFile} }

// Plain is the configuration with which a node's applications keep working without xpd.
type Plain struct {
	Settings map[string]string
	HBA      []string          // the TCP rules for the applications' roles
	Ident    []string          // the lines of pg_ident.conf
	Certs    map[string][]byte // the TLS files that Settings names, relative to PGDATA
}

// Plain returns the user-chosen part of the node's configuration. ad is the adopted configuration, or nil.
func (f *Files) Plain(n Node, ad *Adopted) (Plain, error) {
	p := Plain{Settings: map[string]string{}, Ident: ruleLines(identConf(ad)), Certs: map[string][]byte{}}
	// PostgreSQL's own limits are lower. They could lock out clients, and too few replication slots would prevent the start.
	for _, name := range []string{"max_connections", "max_replication_slots", "max_wal_senders"} {
		p.Settings[name] = defaultValue(name)
	}
	maps.Copy(p.Settings, n.Settings)
	maps.DeleteFunc(p.Settings, func(name, _ string) bool {
		return strings.HasPrefix(name, "xpd.") || slices.Contains(n.Owned(), name)
	})
	member, _ := n.Member(n.ID)
	self := cmp.Or(n.Listen, member)
	p.Settings["listen_addresses"], p.Settings["port"] = self.Host, strconv.Itoa(self.PGPort)
	p.HBA = slices.DeleteFunc(ruleLines(n.HBAConf(Ordered{}, ad)), isOwnRule)
	if !n.TLS {
		return p, nil
	}
	const ca, own = "released-ca.crt", "released-server.pem"
	for name, path := range map[string]string{ca: f.dir.caCert(), own: f.dir.ownCert()} {
		var err error
		if p.Certs[name], err = f.owner.ReadFile(path); err != nil {
			return p, fmt.Errorf("read PostgreSQL's certificates: %w", err)
		}
	}
	maps.Copy(p.Settings, map[string]string{
		"ssl": "on", "ssl_ca_file": ca, "ssl_cert_file": own, "ssl_key_file": own, "ssl_min_protocol_version": defaultValue("ssl_min_protocol_version"),
	})
	return p, nil
}

// isOwnRule reports whether a pg_hba.conf rule is for xpd's private socket or only for xpd's roles.
func isOwnRule(line string) bool {
	fields := ruleFields(line)
	return len(fields) < 3 || fields[0][0] == "local" ||
		!slices.ContainsFunc(fields[2], func(role string) bool { return !slices.Contains(OwnRoles(), role) })
}
