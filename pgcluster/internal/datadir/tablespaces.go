package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// Tablespace is a tablespace outside the data directory. Each clone of a server stores its copy in a new subdirectory below
// the location that the user chose, so that swapping data directories also swaps their tablespaces.
type Tablespace struct {
	From  string // path on the source server
	To    string // path of the local copy
	Bytes uint64
}

const tablespacesSQL = `SELECT pg_tablespace_location(oid), pg_tablespace_size(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'`

// Tablespaces returns the tablespaces of a server that are located outside its data directory.
func Tablespaces(ctx context.Context, conn *pgx.Conn) ([]Tablespace, error) {
	rows, err := conn.Query(ctx, tablespacesSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (t Tablespace, err error) {
		return t, row.Scan(&t.From, &t.Bytes)
	})
}

// AssignCopyPaths chooses a new directory for the local copy of each tablespace, and stores the path in To.
func (d Dir) AssignCopyPaths(tablespaces []Tablespace) {
	name := fmt.Sprintf("%s%d", d.copyPrefix(), time.Now().UnixNano())
	for i := range tablespaces {
		tablespaces[i].To = filepath.Join(baseLocation(tablespaces[i].From), name)
	}
}

const tablespaceCopyPrefix = "xpd-"

// copyPrefix returns the name prefix of this node's tablespace copies.
func (d Dir) copyPrefix() string { return tablespaceCopyPrefix + string(d.Node) + "-" }

// baseLocation returns the location that the user chose for a tablespace, without the subdirectory of a copy.
func baseLocation(location string) string {
	if strings.HasPrefix(filepath.Base(location), tablespaceCopyPrefix) {
		return filepath.Dir(location)
	}
	return location
}

// Mapping returns the --tablespace-mapping argument for pg_basebackup.
func (t Tablespace) Mapping() string {
	escape := func(path string) string { return strings.ReplaceAll(path, "=", `\=`) }
	return "--tablespace-mapping=" + escape(t.From) + "=" + escape(t.To)
}

// CreateCopyDirs creates the directories for tablespace copies, and deletes the directories of interrupted copies.
func (d Dir) CreateCopyDirs(tablespaces []Tablespace) error {
	used, err := d.usedTablespaces()
	if err != nil {
		return err
	}
	for _, t := range tablespaces {
		parent := filepath.Dir(t.To)
		if err := d.prepareLocation(parent); err != nil {
			return err
		}
		entries, err := d.Owner.ReadDir(parent)
		if err != nil {
			return wrapTablespaceError(parent, err)
		}
		for _, e := range entries {
			if path := filepath.Join(parent, e.Name()); d.isOwnCopy(path) && !used[path] {
				if err := d.removeAll(path); err != nil {
					return err
				}
			}
		}
	}
	for _, t := range tablespaces {
		if err := d.Owner.Mkdir(t.To); err != nil {
			return wrapTablespaceError(filepath.Dir(t.To), err)
		}
	}
	return nil
}

// prepareLocation ensures that the owner can create copies in a tablespace's location. The location is not created as
// root, because a PostgreSQL superuser chose the path and it can point anywhere. Older releases did create it as root,
// so a location that contains only this node's copies is given to the owner.
func (d Dir) prepareLocation(path string) error {
	err := d.Owner.MkdirAll(path)
	if err == nil && !d.Owner.MayWrite(path) {
		entries, _ := d.Owner.ReadDir(path)
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !isData(e) })
		if len(entries) > 0 && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !d.isOwnCopy(e.Name()) }) {
			err = d.Owner.MkdirAndChown(path)
		}
	}
	return wrapTablespaceError(path, err)
}

func wrapTablespaceError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("create a tablespace directory: %w: create %s on this host and make the PostgreSQL user its owner", err, path)
	}
	return fmt.Errorf("create a tablespace directory: %w", err)
}

// isOwnCopy reports whether path is the directory of a tablespace copy of this node.
func (d Dir) isOwnCopy(path string) bool {
	number, own := strings.CutPrefix(filepath.Base(path), d.copyPrefix())
	return own && strings.Trim(number, "0123456789") == ""
}

// DropCopies deletes the tablespace directories of a failed copy.
func (d Dir) DropCopies(tablespaces []Tablespace) error {
	var errs []error
	for _, t := range tablespaces {
		errs = append(errs, d.removeAll(t.To))
	}
	return errors.Join(errs...)
}

// usedTablespaces returns the directories to which the current and the replaced data directories link.
func (d Dir) usedTablespaces() (map[string]bool, error) {
	dirs, err := d.listOld()
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, dir := range append(dirs, d.Path) {
		for _, path := range d.tablespacesIn(dir) {
			used[path] = true
		}
	}
	return used, nil
}

// tablespacesIn returns the tablespace paths of a data directory.
func (d Dir) tablespacesIn(dir string) []string {
	links, err := d.Owner.ReadDir(filepath.Join(dir, "pg_tblspc"))
	if err != nil {
		return nil // The data directory is incomplete.
	}
	var paths []string
	for _, l := range links {
		if target, err := d.Owner.Readlink(filepath.Join(dir, "pg_tblspc", l.Name())); err == nil && filepath.IsAbs(target) {
			paths = append(paths, target)
		}
	}
	return paths
}

// Remove deletes a data directory other than the current one, and the tablespaces that only that directory uses.
func (d Dir) Remove(dir string) error {
	inUse := d.tablespacesIn(d.Path)
	version, _ := d.Owner.ReadFile(filepath.Join(dir, "PG_VERSION")) // If the version is unknown, the pattern below matches nothing.
	for _, space := range d.tablespacesIn(dir) {
		if slices.Contains(inUse, space) {
			continue
		}
		if d.isOwnCopy(space) {
			if err := d.removeAll(space); err != nil {
				return err
			}
			continue
		}
		// Keep the user's directory, and the files of other PostgreSQL versions in it.
		parts, err := d.Owner.Glob(filepath.Join(space, "PG_"+strings.TrimSpace(string(version))+"_*"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("find old tablespaces: %w", err)
		}
		for _, part := range parts {
			if err := d.removeAll(part); err != nil {
				return err
			}
		}
	}
	return d.removeAll(dir)
}

// removeAll deletes a directory that an earlier attempt left behind.
func (d Dir) removeAll(path string) error {
	if err := d.Owner.RemoveAll(path); err != nil {
		return fmt.Errorf("remove an unused directory: %w", err)
	}
	return nil
}
