package pgconf

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Files writes the configuration files. Only the two methods for the passfile may be called concurrently with another method.
type Files struct {
	dir     ConfigDir
	owner   userfs.Owner
	log     *slog.Logger
	written map[string]string // the content last written, by path
}

// NewFiles returns the writer of the files in dir, which belong to owner.
func NewFiles(dir ConfigDir, owner userfs.Owner, log *slog.Logger) *Files {
	return &Files{dir, owner, log, map[string]string{}}
}

// Write renders postgresql.conf, pg_hba.conf and pg_ident.conf. s holds the settings that the failover controller
// determines. ad is the configuration of an existing server that xpd has adopted, or nil.
func (f *Files) Write(n Node, s Ordered, ad *Adopted) error {
	if s.HoldSubscriptions {
		dir := f.dir.holdDir()
		if err := errors.Join(f.owner.MkdirAll(dir), f.owner.ReplaceUnsynced(filepath.Join(dir, "libpqwalreceiver.so"), nil)); err != nil {
			return fmt.Errorf("hold back subscriptions: %w", err)
		}
	}
	for path, content := range map[string]string{
		f.dir.Config(): n.PostgreSQLConf(s),
		f.dir.hba():    n.HBAConf(s, ad),
		f.dir.ident():  identConf(ad),
	} {
		f.warnIfEdited(path, content, path == f.dir.Config())
		if err := f.owner.ReplaceUnsynced(path, []byte(content)); err != nil {
			return fmt.Errorf("write configuration: %w", err)
		}
	}
	return nil
}

// WriteCerts updates PostgreSQL's copies of the certificates. Call it before Write, so that the configuration never
// refers to missing certificates. ca is the CA certificate, and own is this node's certificate together with its key.
func (f *Files) WriteCerts(ca, own []byte) error {
	for path, content := range map[string][]byte{f.dir.caCert(): ca, f.dir.ownCert(): own} {
		if err := f.owner.ReplaceUnsynced(path, content); err != nil {
			return fmt.Errorf("copy certificates for PostgreSQL: %w", err)
		}
	}
	return nil
}

// Edited reports whether a file has been changed since Write wrote it.
func (f *Files) Edited() bool {
	for path, before := range f.written {
		if current, err := f.owner.ReadFile(path); err == nil && string(current) != before {
			return true
		}
	}
	return false
}

// warnIfEdited logs a warning if a file that is about to be overwritten was edited by hand, and names the supported
// alternative. It records next as the file's content. The argument isSettingsFile is true for postgresql.conf.
func (f *Files) warnIfEdited(path, next string, isSettingsFile bool) {
	before, known := f.written[path]
	f.written[path] = next
	current, err := f.owner.ReadFile(path)
	if !known || err != nil || string(current) == before || string(current) == next {
		return
	}
	oldLines := strings.Split(before, "\n")
	var lines []string
	for line := range strings.SplitSeq(string(current), "\n") {
		if !slices.Contains(oldLines, line) {
			lines = append(lines, line)
		}
	}
	advice := "use pgctl hba add or pgctl hba remove to change the rules of all nodes"
	if isSettingsFile {
		advice = "use pgctl settings set NAME=VALUE for all nodes, or xpd's --pg-setting NAME=VALUE for this node"
	}
	f.log.Warn("overwriting manual edits in a configuration file that xpd manages",
		"file", filepath.Base(path), "lines", lines[:min(len(lines), 10)], "instead", advice)
}

// WritePassfile writes the passfile with which the node logs in to its upstream.
func (f *Files) WritePassfile(password string) error {
	if err := f.owner.ReplaceUnsynced(f.dir.passfile(), Passfile(ReplicationRole, password)); err != nil {
		return fmt.Errorf("write upstream password: %w", err)
	}
	return nil
}

// RemovePassfile removes the passfile, so that the node cannot open new connections to its upstream.
func (f *Files) RemovePassfile() error {
	if err := f.owner.Remove(f.dir.passfile()); err != nil && !os.IsNotExist(err) {
		return fmt.Errorf("remove upstream password: %w", err)
	}
	return nil
}
