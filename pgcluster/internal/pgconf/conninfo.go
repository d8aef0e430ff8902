package pgconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// senderTimeout returns wal_sender_timeout for sessions that stream to a standby. An unreachable standby counts as
// streaming until the timeout, and writes may wait for it.
func (n Node) senderTimeout() string {
	const name = "wal_sender_timeout"
	return cmp.Or(n.Settings[name], pgcluster.ReceiverSessionSettings()[name])
}

// primaryConninfo returns primary_conninfo for the upstream of s. It contains no password. libpq reads the passfile on every
// attempt, so removing that file keeps the node from reconnecting.
func (n Node) primaryConninfo(s Ordered) string {
	m, ok := n.Member(s.Upstream)
	if !ok {
		return ""
	}
	session := pgcluster.ReceiverSessionSettings()
	session["wal_sender_timeout"] = n.senderTimeout()
	if s.IsRelay() {
		// A terminated walsender blocks while it sends its last message to a full socket, and a checkpoint can wait for that walsender.
		session["tcp_user_timeout"] = "5s"
	}
	maps.Copy(session, n.Version.SessionSettings(false))
	params := map[string]string{
		"application_name":    string(n.ID),
		"connect_timeout":     "2",
		"gssencmode":          "disable",
		"host":                m.Host,
		"keepalives_count":    "3",
		"keepalives_idle":     "1",
		"keepalives_interval": "1",
		"options":             pgcluster.StartOptions(session),
		"passfile":            n.Dir.passfile(),
		"port":                strconv.Itoa(m.PGPort),
		"tcp_user_timeout":    "3000",
		"user":                ReplicationRole,
	}
	if s.IsRelay() {
		params["application_name"] = pgcluster.RelayName(s.Stream, n.ID)
	}
	if n.Version.SyncsSlots { // Set dbname even without failover slots, because a later change would interrupt streaming.
		params["dbname"] = syncDatabase
	}
	maps.Copy(params, n.tlsParams())
	return Conninfo(params)
}

// ToolSource returns the connection parameters with which PostgreSQL's tools connect to a member. Without the
// keepalives, a tool that only reads would wait for hours on a dead host. name is the application_name, and user is the role.
func (n Node) ToolSource(m pgcluster.Member, name, user string) map[string]string {
	session := pgcluster.SessionSettings(name)
	if user == AdminRole {
		session = pgcluster.AdminSessionSettings(name)
	}
	session["wal_sender_timeout"] = n.senderTimeout()
	maps.Copy(session, n.Version.SessionSettings(user == AdminRole))
	params := map[string]string{
		"application_name":    name,
		"connect_timeout":     "5",
		"gssencmode":          "disable",
		"host":                m.Host,
		"keepalives_count":    "3",
		"keepalives_idle":     "10",
		"keepalives_interval": "5",
		"options":             pgcluster.StartOptions(session),
		"port":                strconv.Itoa(m.PGPort),
		"tcp_user_timeout":    "25000",
		"user":                user,
	}
	maps.Copy(params, n.tlsParams())
	return params
}

// SubscriberSource returns the conninfo with which a subscription connects to a member's database, as the superuser
// whose password is in passfile. It uses the default wal_sender_timeout, because a subscriber can be silent for a long
// time while it applies a large transaction.
func (n Node) SubscriberSource(m pgcluster.Member, database, passfile string) string {
	n.Settings = map[string]string{"wal_sender_timeout": pgcluster.SettingNamed("wal_sender_timeout").Default}
	params := n.ToolSource(m, "xpd-way-back", AdminRole)
	params["dbname"], params["passfile"] = database, passfile
	return Conninfo(params)
}

// Passfile returns the content of a libpq password file for one role.
func Passfile(role, password string) []byte {
	return fmt.Appendf(nil, "*:*:*:%s:%s\n", role, strings.NewReplacer(`\`, `\\`, `:`, `\:`).Replace(password))
}

// tlsParams returns libpq's TLS parameters for connections to another member. They include the node's certificate,
// because members require client certificates.
func (n Node) tlsParams() map[string]string {
	if !n.TLS {
		return nil
	}
	return map[string]string{
		"ssl_min_protocol_version": pgcluster.SettingNamed("ssl_min_protocol_version").Default,
		"sslcert":                  n.Dir.ownCert(),
		"sslkey":                   n.Dir.ownCert(),
		"sslmode":                  "verify-full",
		"sslrootcert":              n.Dir.caCert(),
	}
}

// Conninfo renders a libpq connection string.
func Conninfo(params map[string]string) string {
	parts := make([]string, 0, len(params))
	for _, k := range slices.Sorted(maps.Keys(params)) {
		v := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(params[k])
		parts = append(parts, fmt.Sprintf("%s='%s'", k, v))
	}
	return strings.Join(parts, " ")
}
