package source

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/panics"
)

// fileSystem is a local or an SFTP file system.
type fileSystem interface {
	// do runs work and returns when work or ctx ends. After ctx ends, work may still be running.
	do(ctx context.Context, work func() error) error
	readDir(name string) ([]fs.FileInfo, error)
	stat(name string) (fs.FileInfo, error)
	open(name string) (io.ReadCloser, error)
	close()
}

// tree is the backend for a directory tree, either local or on an SFTP server.
type tree struct {
	fileSystem
	pattern

	paths map[string]string // actual path by File.Name, which is sanitized to UTF-8
}

func newTree(in fileSystem, fullPath, marker string) *tree {
	return &tree{fileSystem: in, pattern: newPattern(fullPath, marker)}
}

func (t *tree) list(ctx context.Context, reportProgress func()) ([]File, error) {
	w := &walk{tree: t, reportProgress: reportProgress, paths: map[string]string{}}
	err := t.do(ctx, func() error {
		if info, err := t.stat(path.Join(t.root, t.singleName())); err == nil && t.singleName() != "" && info.IsDir() {
			t.pattern = newPattern(path.Join(t.root, t.singleName())+"/", t.marker)
		}
		return w.visitDir("")
	})
	if err != nil {
		return nil, err
	}
	t.paths = w.paths
	return t.selectFiles(w.files), nil
}

// walk collects the files of a tree during one listing.
type walk struct {
	tree           *tree
	reportProgress func()
	files          []File
	paths          map[string]string
}

// visitDir adds the regular files in dir, a path relative to the root, and visits the subdirectories that can contain a match.
func (w *walk) visitDir(dir string) error {
	t := w.tree
	entries, err := t.readDir(path.Join(t.root, dir))
	if err != nil {
		return fmt.Errorf("list %s: %w", path.Join(t.root, dir), explainFileError(err))
	}
	w.reportProgress()
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.Mode()&fs.ModeSymlink != 0 { // Follow links only to files, because links to directories can form cycles.
			if e, err = t.stat(path.Join(t.root, name)); err != nil || e.IsDir() {
				continue
			}
		}
		switch {
		case len(w.files) >= maxFiles:
			return errTooManyFiles
		case e.Mode().IsRegular():
			f := File{Name: strings.ToValidUTF8(name, "?"), Stamp: fileStamp(e), Modified: e.ModTime(), size: e.Size()}
			w.files, w.paths[f.Name] = append(w.files, f), path.Join(t.root, name)
		case e.IsDir() && e.Name() != "lost+found" && matchesPattern(t.parts, strings.Split(name, "/"), true):
			if err := w.visitDir(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// fileStamp returns File.Stamp, a change indicator: the size, the modification time and, for a local file, the inode change time.
// The inode change time reveals a replacement that keeps the other two. The loader relies on the order of the fields.
func fileStamp(info fs.FileInfo) string {
	stamp := fmt.Sprint(info.Size(), " ", info.ModTime().UnixNano())
	if inode, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprint(stamp, " ", inode.Ctim.Nano())
	}
	return stamp
}

func explainFileError(err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	if errors.Is(err, syscall.EACCES) {
		return fmt.Errorf("%w: grant read access to the user that xpd runs as", err)
	}
	return err
}

// fetch copies a file. It returns ErrMoving if the file was removed or has changed its size since the listing.
func (t *tree) fetch(ctx context.Context, f File, to *Copy) error {
	name := t.paths[f.Name]
	return t.do(ctx, func() error {
		in, err := t.open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return ErrMoving
		} else if err != nil {
			return explainFileError(err)
		}
		defer in.Close()
		// LimitReader also hides the file's WriteTo, whose size request makes some servers remove the file.
		if err := to.Add(bufio.NewReaderSize(io.LimitReader(in, f.size+1), 1<<20)); err != nil {
			return err
		}
		if current, err := t.stat(name); to.size != f.size || err == nil && current.Size() != f.size {
			return ErrMoving
		}
		return nil
	})
}

// localFS is this host's file system, without the directories that hold secrets. A feed could otherwise expose a file's
// content through its rejected lines.
type localFS struct{ forbidden []string }

// do abandons work when ctx ends, because a network file system can hang.
func (localFS) do(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- panics.Catch(ctx, "the file access of a feed", work) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// resolve follows the symbolic links in name, and returns an error if no feed may read the resulting path.
func (l localFS) resolve(name string) (string, error) {
	resolved, err := filepath.EvalSymlinks(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%w on the primary's host: the directory must be shared by all hosts", fs.ErrNotExist)
	} else if err != nil {
		return "", err
	}
	return resolved, l.checkAllowed(resolved)
}

// checkAllowed returns an error if no feed may read the path. The caller must have resolved its symbolic links.
func (l localFS) checkAllowed(resolved string) error {
	for _, dir := range slices.Concat(l.forbidden, []string{"/etc", "/proc", "/sys", "/run"}) {
		absolute, _ := filepath.Abs(dir)
		if linked, err := filepath.EvalSymlinks(absolute); err == nil {
			absolute = linked
		}
		if below, err := filepath.Rel(absolute, resolved); dir != "" && err == nil && filepath.IsLocal(below) {
			return fmt.Errorf("feeds may not read from %s, which belongs to the operating system or to the node: choose another directory", absolute)
		}
	}
	if strings.Contains(resolved, "/.") {
		return errors.New("feeds may not read hidden files or directories")
	}
	return nil
}

// CheckDirectory returns an error if the source is a local directory that no feed may read. The
// directory need not exist yet. Every run checks again, because links can change.
func CheckDirectory(ctx context.Context, from feed.From, forbidden []string) error {
	if from.Kind() != feed.Folder {
		return nil
	}
	l := localFS{forbidden}
	return l.do(ctx, func() error {
		p := newPattern(from.Address, "")
		existing, rest := path.Join(p.root, p.singleName()), ""
		for ; existing != path.Dir(existing); existing, rest = path.Dir(existing), path.Join(path.Base(existing), rest) {
			if resolved, err := filepath.EvalSymlinks(existing); err == nil {
				return l.checkAllowed(path.Join(resolved, rest))
			}
		}
		return l.checkAllowed(path.Join(existing, rest))
	})
}

func (l localFS) readDir(name string) ([]fs.FileInfo, error) {
	resolved, err := l.resolve(name)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(resolved)
	infos := make([]fs.FileInfo, 0, len(entries))
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // The file may have been deleted in the meantime.
			infos = append(infos, info)
		}
	}
	return infos, err
}

func (localFS) stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

func (l localFS) open(name string) (io.ReadCloser, error) {
	resolved, err := l.resolve(name)
	if err != nil {
		return nil, err
	}
	return os.Open(resolved)
}

func (localFS) close() {}
