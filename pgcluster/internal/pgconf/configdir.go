package pgconf

import "path/filepath"

// ConfigDir is the directory of the configuration files. It is outside PGDATA, so that pg_rewind and pg_basebackup do not
// touch the files. Only PostgreSQL's user can enter it.
type ConfigDir string

// Config returns the path of postgresql.conf.
func (f ConfigDir) Config() string { return f.file("postgresql.conf") }

func (f ConfigDir) hba() string      { return f.file("pg_hba.conf") }
func (f ConfigDir) ident() string    { return f.file("pg_ident.conf") }
func (f ConfigDir) passfile() string { return f.file("upstream.pgpass") }

// PostgreSQL and libpq read copies of the certificates. The node's certificate and key share one file, so that a server
// that starts or reloads during a rotation never sees a mismatched pair.
func (f ConfigDir) caCert() string  { return f.file("ca.crt") }
func (f ConfigDir) ownCert() string { return f.file("node.pem") }

// holdDir returns the directory with an empty file in place of libpqwalreceiver, the library with which the worker of a
// subscription connects. While the directory is first in dynamic_library_path, each worker exits as it starts.
func (f ConfigDir) holdDir() string { return f.file("subscriptions-held") }

func (f ConfigDir) file(name string) string { return filepath.Join(string(f), name) }

// Arguments returns the server arguments that locate pg_hba.conf and pg_ident.conf.
func (f ConfigDir) Arguments() []string {
	return []string{"-c", "hba_file=" + f.hba(), "-c", "ident_file=" + f.ident()}
}
