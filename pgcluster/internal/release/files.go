// Package release removes xpd from a primary's data directory and catalogs, so that the server runs as plain PostgreSQL. Every
// step is idempotent, and no step deletes a database or a table.
package release

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Dir is the data directory that is being released.
type Dir struct {
	Path  string
	Owner userfs.Owner
}

const (
	header    = "# Written by pgctl release. You can edit this file.\n"
	temporary = " # removed at the end of the release"

	hbaFile   = "pg_hba.conf"
	identFile = "pg_ident.conf"
)

// SocketDir returns the directory of the released server's Unix socket: that of the distributions' packages, or else PostgreSQL's own.
func (d Dir) SocketDir() string {
	if dir := "/var/run/postgresql"; d.Owner.MayWrite(dir) {
		return dir
	}
	return "/tmp"
}

// WriteConfig makes the data directory self-contained. Until Finish, the rules admit this process and PostgreSQL's OS user as xpd's
// superuser over the Unix socket, and reject all other logins of xpd's roles.
func (d Dir) WriteConfig(p pgconf.Plain) error {
	self, err := user.LookupId(strconv.Itoa(os.Geteuid()))
	if err != nil {
		return err
	}
	owner, err := d.lookUpOwner()
	if err != nil {
		return err
	}
	for name, content := range p.Certs {
		if err := d.Owner.Replace(filepath.Join(d.Path, name), content); err != nil {
			return err
		}
	}
	settings := maps.Clone(p.Settings)
	settings["unix_socket_directories"] = d.SocketDir()
	roles := strings.Join(pgconf.OwnRoles(), ",")
	hba := append([]string{
		"local all " + pgconf.AdminRole + " peer map=xpd_release" + temporary,
		"local all " + roles + " reject" + temporary,
		"host all " + roles + " all reject" + temporary,
		"local all all peer",
		"local replication all peer",
	}, p.HBA...)
	ident := append([]string{
		"xpd_release " + quoteName(self.Username) + " " + pgconf.AdminRole + temporary,
		"xpd_release " + quoteName(owner.Username) + " " + pgconf.AdminRole + temporary,
	}, p.Ident...)
	return errors.Join(
		d.replaceFile("postgresql.conf", pgconf.FormatSettings(settings)),
		d.replaceFile(hbaFile, strings.Join(hba, "\n")+"\n"),
		d.replaceFile(identFile, strings.Join(ident, "\n")+"\n"),
	)
}

// replaceFile writes a configuration file. It keeps a copy of the file from before the adoption or from initdb.
func (d Dir) replaceFile(name, content string) error {
	path := filepath.Join(d.Path, name)
	old, err := d.Owner.ReadFile(path)
	if err == nil && !strings.HasPrefix(string(old), header) {
		err = d.Owner.Replace(path+".before-release", old)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.Owner.Replace(path, []byte(header+content))
}

func (d Dir) lookUpOwner() (*user.User, error) {
	uid := os.Geteuid()
	if d.Owner.Credential != nil {
		uid = int(d.Owner.Credential.Uid)
	}
	return user.LookupId(strconv.Itoa(uid))
}

// AdmitSuperuser lets PostgreSQL's OS user log in as superuser over the Unix socket, even if the two names differ.
func (d Dir) AdmitSuperuser(superuser string) error {
	owner, err := d.lookUpOwner()
	if err != nil || owner.Username == superuser {
		return err
	}
	return errors.Join(
		d.prependLine(identFile, fmt.Sprintf("local_superuser %s %s", quoteName(owner.Username), quoteName(superuser))),
		d.prependLine(hbaFile, fmt.Sprintf("local all %s peer map=local_superuser", quoteName(superuser))),
	)
}

// RejectOverTCP keeps the applications' rules, such as a trust rule for all roles, from admitting superuser. xpd's own rules did
// the same while the role had its old name.
func (d Dir) RejectOverTCP(superuser string) error {
	return d.prependLine(hbaFile, fmt.Sprintf("host all %s all reject # keeps the rules below from admitting the superuser", quoteName(superuser)))
}

// prependLine adds a first line to a file, unless the file already has that line.
func (d Dir) prependLine(name, line string) error {
	return d.editLines(name, func(lines []string) []string {
		if slices.Contains(lines, line) {
			return lines
		}
		return append([]string{line}, lines...)
	})
}

// Finish removes the temporary rules and xpd's files. The server must reload its configuration afterwards.
func (d Dir) Finish() error {
	var errs []error
	for _, name := range []string{hbaFile, identFile} {
		errs = append(errs, d.editLines(name, func(lines []string) []string {
			return slices.DeleteFunc(lines, func(line string) bool { return strings.HasSuffix(line, temporary) })
		}))
	}
	for _, name := range pgconf.MarkerFiles() {
		errs = append(errs, d.Owner.RemoveAll(filepath.Join(d.Path, name)))
	}
	return errors.Join(errs...)
}

func (d Dir) editLines(name string, edit func([]string) []string) error {
	path := filepath.Join(d.Path, name)
	text, err := d.Owner.ReadFile(path)
	if err != nil {
		return err
	}
	lines := edit(strings.Split(strings.TrimPrefix(string(text), header), "\n"))
	return d.Owner.Replace(path, []byte(header+strings.Join(lines, "\n")))
}

// quoteName quotes a name for pg_hba.conf or pg_ident.conf. Neither file can express a line break in a name.
func quoteName(name string) string {
	return `"` + strings.NewReplacer(`"`, `""`, "\n", " ", "\r", " ").Replace(name) + `"`
}
