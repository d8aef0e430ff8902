package endpoints

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/xpd-platform/xpd/pgcluster"
)

// settings is the part of PgBouncer's configuration that changes while PgBouncer runs.
type settings struct {
	host        string
	port        int
	hba, users  string
	ca, keyPair string // in PEM format; empty without TLS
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
ignore_startup_parameters = extra_float_digits
server_connect_timeout = 5
server_login_retry = 0.1
server_idle_timeout = 60
query_wait_timeout = 60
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

// finalRules makes all versions of PgBouncer give the same error for a login that no other rule matches.
const finalRules = "host all all 0.0.0.0/0 reject\nhost all all ::/0 reject\n"

func (b *pgbouncer) fileName(extension string) string { return string(b.kind) + "." + extension }

// usersFile alternates between two names. PgBouncer would load a changed file by itself, before the matching rules.
func (b *pgbouncer) usersFile() string { return b.fileName(fmt.Sprintf("users%d", b.generation%2)) }

func (b *pgbouncer) renderINI(s settings) string {
	o := b.options
	ini := fmt.Sprintf(commonINI, s.host, s.port, o.Self.Host, b.port, b.fileName("hba"), b.usersFile(), consoleUser, o.MaxClients+1)
	if b.kind == pgcluster.EndpointPooled {
		ini += fmt.Sprintf("pool_mode = transaction\ndefault_pool_size = %d\n", o.PoolSize)
		if b.program.tracksPreparedStatements() {
			ini += "max_prepared_statements = 200\n"
		}
	} else { // With a lifetime of 0, each server connection serves one client and ends with that client.
		ini += fmt.Sprintf("pool_mode = session\ndefault_pool_size = %d\nserver_lifetime = 0\nserver_reset_query =\n", o.MaxClients)
	}
	if s.ca != "" {
		ini += fmt.Sprintf(tlsINI, b.fileName("pem"), b.fileName("ca"))
	}
	return ini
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
		b.fileName("hba"): fmt.Sprintf("local %s %s scram-sha-256\n%s", consoleDatabase, consoleUser, s.hba+finalRules),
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
