package installed

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// layout holds the directories of an installation. PostgreSQL derives all of them from the location of its binary.
type layout struct{ bin, lib, share, locale, etc string }

// queryLayout runs the pg_config in binDir.
func queryLayout(ctx context.Context, binDir string, user *syscall.Credential) (layout, error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(binDir, "pg_config"), "--bindir", "--pkglibdir", "--sharedir", "--localedir", "--sysconfdir")
	cmd.Dir, cmd.Env, cmd.SysProcAttr, cmd.WaitDelay = "/", programEnv(), &syscall.SysProcAttr{Credential: user}, time.Second
	out, err := cmd.Output()
	if err != nil {
		return layout{}, fmt.Errorf("run pg_config: %w", err)
	}
	dirs := strings.Split(strings.TrimSpace(string(out)), "\n")
	if len(dirs) != 5 || dirs[0] != binDir {
		return layout{}, fmt.Errorf("the pg_config in %s belongs to the installation in %s", binDir, dirs[0])
	}
	return layout{bin: dirs[0], lib: dirs[1], share: dirs[2], locale: dirs[3], etc: dirs[4]}, nil
}

// without returns the layout of the installation from which the copy below root was made.
func (l layout) without(root string) layout {
	trim := func(dir string) string { return strings.TrimPrefix(dir, root) }
	return layout{bin: trim(l.bin), lib: trim(l.lib), share: trim(l.share), locale: trim(l.locale), etc: trim(l.etc)}
}

// entry is an installed file, and its form in the copy.
type entry struct {
	path string
	link string // if set, the copy has a symbolic link with this target instead of the content

	size, modified int64
}

// linkedDirs are the subdirectories that are not copied. Administrators edit the text search and time zone files while
// the server runs, and the server does not read the other directories.
var linkedDirs = []string{"tsearch_data", "timezonesets", "man", "pgxs", "contrib"} //nolint:gochecknoglobals // a constant list

// list returns the files that a server needs, apart from the bitcode. Files that vanish or are unreadable are omitted.
func (l layout) list() []entry {
	var entries []entry
	programs, _ := os.ReadDir(l.bin) // In Owner.Run. Without a program, the copy fails its test run.
	for _, p := range programs {
		if path := filepath.Join(l.bin, p.Name()); p.Name() == "postgres" || p.Name() == "pg_config" {
			entries = appendFile(entries, path)
		} else {
			entries = append(entries, entry{path: path, link: path})
		}
	}
	entries = slices.Concat(entries, l.listTree(l.lib), l.listTree(l.share))
	// The server reads its translations and pg_service.conf from these directories.
	return append(entries, entry{path: l.locale, link: l.locale}, entry{path: l.etc, link: l.etc})
}

// bitcode returns the directory of the files with which the JIT compiler inlines functions.
func (l layout) bitcode() string { return filepath.Join(l.lib, "bitcode") }

// listTree returns the files below dir in lexical order, which puts bitcode modules before their index.
func (l layout) listTree(dir string) []entry {
	var entries []entry
	children, _ := os.ReadDir(dir) // In Owner.Run. The server could not read the directory either.
	for _, child := range children {
		name, path := child.Name(), filepath.Join(dir, child.Name())
		switch {
		case strings.Contains(name, ".dpkg-"), strings.Contains(name, ";"): // These are the temporary names of dpkg and rpm.
		case path == l.bitcode(), path == l.bin, path == l.locale, path == l.etc:
		case child.IsDir() && slices.Contains(linkedDirs, name):
			entries = append(entries, entry{path: path, link: path})
		case child.IsDir():
			entries = append(entries, l.listTree(path)...)
		case child.Type() == fs.ModeSymlink:
			entries = appendLink(entries, path)
		default:
			entries = appendFile(entries, path)
		}
	}
	return entries
}

// appendLink keeps a link within a directory as a link, because PostGIS has hundreds of links to one large script.
func appendLink(entries []entry, path string) []entry {
	if target, err := os.Readlink(path); err == nil && !strings.Contains(target, "/") { // In Owner.Run.
		return append(entries, entry{path: path, link: target})
	}
	return appendFile(entries, path)
}

func appendFile(entries []entry, path string) []entry {
	info, err := os.Stat(path)
	switch {
	case err != nil, unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS) != nil:
		return entries
	case !info.Mode().IsRegular():
		return append(entries, entry{path: path, link: path})
	}
	return append(entries, entry{path: path, size: info.Size(), modified: info.ModTime().Unix()})
}
