package endpoints

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// settings is the part of PgBouncer's configuration that changes while PgBouncer runs.
type settings struct {
	host        string
	port        int
	hba, users  string
	ca, keyPair string // in PEM format; empty without TLS
	limits      poolLimits
	peers       peerList
}

// commonINI applies to all ports. File names are relative to PgBouncer's working directory. The TCP timeouts close
// connections to a lost host that no failover has dropped.
const commonINI = `; Written by xpd. Changes are overwritten.
[databases]
* = host=%s port=%d

[pgbouncer]
listen_addr = %s
listen_port = %d
listen_backlog = 1024
unix_socket_dir = .
auth_type = hba
auth_hba_file = %s
auth_file = %s
admin_users = %s
max_client_conn = %d
default_pool_size = %d
max_user_connections = %d
ignore_startup_parameters = %s
query_wait_timeout = %d
server_connect_timeout = 5
server_login_retry = 0.1
server_idle_timeout = 60
tcp_keepidle = 10
tcp_keepintvl = 5
tcp_keepcnt = 4
log_connections = 0
log_disconnections = 0
log_stats = 0
`

// tlsINI deliberately has no server_tls_cert_file. PostgreSQL must not attribute the node's certificate to a client.
// Clients need no certificate, but without client_tls_ca_file each reload would parse all of the system's CAs while
// clients wait.
const tlsINI = `client_tls_sslmode = require
client_tls_cert_file = %[1]s
client_tls_key_file = %[1]s
client_tls_ca_file = %[2]s
server_tls_sslmode = verify-full
server_tls_ca_file = %[2]s
`

// consoleRules keeps clients out of the admin console, which the keyword all in later rules would match.
const consoleRules = "local " + consoleDatabase + " " + consoleUser + " scram-sha-256\n" +
	"host " + consoleDatabase + " all 0.0.0.0/0 reject\nhost " + consoleDatabase + " all ::/0 reject\n"

// finalRules makes all versions of PgBouncer give the same error for a login that no other rule matches.
const finalRules = "host all all 0.0.0.0/0 reject\nhost all all ::/0 reject\n"

func (b *pgbouncer) fileName(extension string) string { return string(b.kind) + "." + extension }

// usersFile alternates between two names. PgBouncer would load a changed file by itself, before the matching rules.
func (b *pgbouncer) usersFile() string { return b.fileName(fmt.Sprintf("users%d", b.generation%2)) }

func (b *pgbouncer) renderINI(s settings) string {
	o := b.options
	ignored := strings.Join(slices.Concat([]string{"extra_float_digits"}, o.IgnoredParameters), ",")
	ini := fmt.Sprintf(commonINI, s.host, s.port, cmp.Or(o.listenHost(), "*"), b.port, b.fileName("hba"), b.usersFile(), consoleUser,
		s.limits.totalClients+1, s.limits.largestPool, s.limits.roleServers, ignored, waitSeconds)
	if b.kind == pgcluster.EndpointPooled {
		ini += "pool_mode = transaction\n"
		if b.program.tracksPreparedStatements() {
			ini += "max_prepared_statements = 200\n"
		}
	} else { // With a lifetime of 0, each server connection serves one client and ends with that client.
		ini += "pool_mode = session\nserver_lifetime = 0\nserver_reset_query =\n"
	}
	if s.ca != "" {
		ini += fmt.Sprintf(tlsINI, b.fileName("pem"), b.fileName("ca"))
	}
	if b.program.forwardsCancelRequests() {
		ini += s.peers.renderINI()
	}
	return ini + "\n[users]\n" + s.limits.users
}

// writeFiles writes PgBouncer's configuration. The files need no fsync, because each start writes them again.
func (b *pgbouncer) writeFiles(s settings) error {
	o := b.options
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return err
	}
	uid, gid := -1, -1 // These values keep the owner.
	if o.User != nil {
		uid, gid = int(o.User.Uid), int(o.User.Gid)
	}
	if err := os.Lchown(o.Dir, uid, gid); err != nil {
		return err
	}
	dir, err := os.OpenRoot(o.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	b.generation++
	files := map[string]string{
		b.fileName("ini"): b.renderINI(s),
		b.fileName("hba"): consoleRules + s.hba + finalRules,
		b.usersFile():     fmt.Sprintf("%s %s\n%s", quoteName(consoleUser), quoteName(b.password), s.users),
	}
	if s.ca != "" {
		files[b.fileName("ca")], files[b.fileName("pem")] = s.ca, s.keyPair
	}
	for name, content := range files {
		if err := writePrivateFile(dir, name, content, uid, gid); err != nil {
			return err
		}
	}
	return nil
}

// writePrivateFile never opens an existing file, because xpd may run as root in a directory of another user.
func writePrivateFile(dir *os.Root, name, content string, uid, gid int) error {
	if err := dir.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := dir.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	return errors.Join(err, f.Chown(uid, gid), f.Close())
}
