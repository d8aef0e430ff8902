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

// senderTimeout is for sessions that stream WAL to a standby. If its host falls silent, it
// counts as streaming until then, and writes may wait for it.
func (n Node) senderTimeout() string {
	const name = "wal_sender_timeout"
	return cmp.Or(n.Settings[name], pgcluster.ReceiverSessionSettings()[name])
}

// primaryConninfo names no password: libpq reads it from the passfile at every
// attempt, so removing that file keeps the node from streaming.
func (n Node) primaryConninfo(upstream pgcluster.NodeID) string {
	m, ok := n.Member(upstream)
	if !ok {
		return ""
	}
	session := pgcluster.ReceiverSessionSettings()
	session["wal_sender_timeout"] = n.senderTimeout()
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
	if n.Version.SyncsSlots { // always: a change of it would interrupt the stream
		params["dbname"] = syncDatabase
	}
	maps.Copy(params, n.tlsSource())
	return Conninfo(params)
}

// ToolSource is how PostgreSQL's programs connect to a member. One that only reads would wait
// for hours on a host that is gone.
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
	maps.Copy(params, n.tlsSource())
	return params
}

// SubscriberSource is how a subscription reaches a database of a member, as the superuser whose
// password is in passfile. It may be silent for long, while it applies a large transaction.
func (n Node) SubscriberSource(m pgcluster.Member, database, passfile string) string {
	n.Settings = map[string]string{"wal_sender_timeout": pgcluster.SettingNamed("wal_sender_timeout").Default}
	params := n.ToolSource(m, "xpd-way-back", AdminRole)
	params["dbname"], params["passfile"] = database, passfile
	return Conninfo(params)
}

// Passfile returns the content of one that has the password of a role.
func Passfile(role, password string) []byte {
	return fmt.Appendf(nil, "*:*:*:%s:%s\n", role, strings.NewReplacer(`\`, `\\`, `:`, `\:`).Replace(password))
}

// tlsSource is how libpq connects to another member. It shows the node's certificate:
// members ask each other for one.
func (n Node) tlsSource() map[string]string {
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
