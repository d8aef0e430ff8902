package pgconf

import "path/filepath"

// Folder is the directory of the configuration files. It is outside PGDATA, so that pg_rewind and pg_basebackup do not
// touch the files. Only PostgreSQL's user can enter it.
type Folder string

// Config returns the path of postgresql.conf.
func (f Folder) Config() string { return f.file("postgresql.conf") }

func (f Folder) hba() string      { return f.file("pg_hba.conf") }
func (f Folder) ident() string    { return f.file("pg_ident.conf") }
func (f Folder) passfile() string { return f.file("upstream.pgpass") }

// PostgreSQL and libpq read copies of the certificates. The node's certificate and key share one file, so that a server
// that starts or reloads during a rotation never sees a mismatched pair.
func (f Folder) caCert() string  { return f.file("ca.crt") }
func (f Folder) ownCert() string { return f.file("node.pem") }

func (f Folder) file(name string) string { return filepath.Join(string(f), name) }

// Arguments returns the server arguments that locate pg_hba.conf and pg_ident.conf.
func (f Folder) Arguments() []string {
	return []string{"-c", "hba_file=" + f.hba(), "-c", "ident_file=" + f.ident()}
}
