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

// Tablespace is a folder outside of the data directory, which has a link to it. Each copy
// gets a folder of its own below the path that people chose, so that it changes places with
// the old one when the data directories do.
type Tablespace struct {
	From  string // on its server
	To    string // where a copy of it goes
	Bytes uint64
}

const spacesSQL = `SELECT pg_tablespace_location(oid), pg_tablespace_size(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'`

// Tablespaces returns those of a server that have a place of their own.
func Tablespaces(ctx context.Context, conn *pgx.Conn) ([]Tablespace, error) {
	rows, err := conn.Query(ctx, spacesSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (t Tablespace, err error) {
		return t, row.Scan(&t.From, &t.Bytes)
	})
}

// PlaceCopies chooses where copies of tablespaces go.
func (d Dir) PlaceCopies(all []Tablespace) {
	name := fmt.Sprintf("%s%d", d.ownSpaces(), time.Now().UnixNano())
	for i := range all {
		all[i].To = filepath.Join(chosen(all[i].From), name)
	}
}

const copiedSpace = "xpd-"

// ownSpaces begins the names of this node's folders.
func (d Dir) ownSpaces() string { return copiedSpace + string(d.Node) + "-" }

// chosen returns the path of a tablespace that people chose.
func chosen(location string) string {
	if strings.HasPrefix(filepath.Base(location), copiedSpace) {
		return filepath.Dir(location)
	}
	return location
}

// Mapping tells pg_basebackup where a tablespace goes.
func (t Tablespace) Mapping() string {
	escape := func(path string) string { return strings.ReplaceAll(path, "=", `\=`) }
	return "--tablespace-mapping=" + escape(t.From) + "=" + escape(t.To)
}

// MakeCopies makes the folders of a copy, and deletes those of copies that were
// interrupted.
func (d Dir) MakeCopies(spaces []Tablespace) error {
	used, err := d.usedSpaces()
	if err != nil {
		return err
	}
	for _, t := range spaces {
		above := filepath.Dir(t.To)
		if err := d.prepare(above); err != nil {
			return err
		}
		before, err := d.Owner.ReadDir(above)
		if err != nil {
			return spaceError(above, err)
		}
		for _, e := range before {
			if path := filepath.Join(above, e.Name()); d.ownSpace(path) && !used[path] {
				if err := d.removeAll(path); err != nil {
					return err
				}
			}
		}
	}
	for _, t := range spaces {
		if err := d.Owner.Mkdir(t.To); err != nil {
			return spaceError(filepath.Dir(t.To), err)
		}
	}
	return nil
}

// prepare sees that the owner can make copies in the path of a tablespace. Root does not make it:
// a superuser of PostgreSQL chose the path, and it may be anywhere. But an older xpd made it as
// root, so one that holds nothing but this node's copies is handed over.
func (d Dir) prepare(path string) error {
	err := d.Owner.MkdirAll(path)
	if err == nil && !d.Owner.MayWrite(path) {
		entries, _ := d.Owner.ReadDir(path)
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !isData(e) })
		if len(entries) > 0 && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !d.ownSpace(e.Name()) }) {
			err = d.Owner.Provide(path)
		}
	}
	return spaceError(path, err)
}

func spaceError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("make a folder for a tablespace: %w: make %s on this host and give it to PostgreSQL's user", err, path)
	}
	return fmt.Errorf("make a folder for a tablespace: %w", err)
}

// ownSpace reports whether a folder was made for a copy on this node.
func (d Dir) ownSpace(path string) bool {
	number, own := strings.CutPrefix(filepath.Base(path), d.ownSpaces())
	return own && strings.Trim(number, "0123456789") == ""
}

// DropCopies deletes the folders of a copy that failed.
func (d Dir) DropCopies(spaces []Tablespace) error {
	var errs []error
	for _, t := range spaces {
		errs = append(errs, d.removeAll(t.To))
	}
	return errors.Join(errs...)
}

// usedSpaces returns the folders to which the data that is there has links, and what
// was moved aside.
func (d Dir) usedSpaces() (map[string]bool, error) {
	dirs, err := d.listOld()
	if err != nil {
		return nil, err
	}
	used := map[string]bool{}
	for _, dir := range append(dirs, d.Path) {
		for _, path := range d.spacesIn(dir) {
			used[path] = true
		}
	}
	return used, nil
}

// spacesIn returns where the tablespaces of a data directory are.
func (d Dir) spacesIn(dir string) []string {
	links, err := d.Owner.ReadDir(filepath.Join(dir, "pg_tblspc"))
	if err != nil {
		return nil // half a data directory
	}
	var all []string
	for _, l := range links {
		if target, err := d.Owner.Readlink(filepath.Join(dir, "pg_tblspc", l.Name())); err == nil && filepath.IsAbs(target) {
			all = append(all, target)
		}
	}
	return all
}

// Remove deletes a data directory that is not in place, with its tablespaces.
func (d Dir) Remove(dir string) error {
	inPlace := d.spacesIn(d.Path)
	for _, space := range d.spacesIn(dir) {
		if slices.Contains(inPlace, space) {
			continue
		}
		if d.ownSpace(space) {
			if err := d.removeAll(space); err != nil {
				return err
			}
			continue
		}
		// People's folder stays, and what is not of this version of PostgreSQL.
		parts, err := d.Owner.Glob(filepath.Join(space, "PG_15_*"))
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

// removeAll deletes a folder that a former attempt left behind.
func (d Dir) removeAll(path string) error {
	if err := d.Owner.RemoveAll(path); err != nil {
		return fmt.Errorf("remove leftovers: %w", err)
	}
	return nil
}
