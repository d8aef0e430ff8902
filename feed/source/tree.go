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
)

// folders are this host's or a server's.
type folders interface {
	// do runs work until ctx ends. After that work may still be running.
	do(ctx context.Context, work func() error) error
	readDir(name string) ([]fs.FileInfo, error)
	stat(name string) (fs.FileInfo, error)
	open(name string) (io.ReadCloser, error)
	close()
}

type tree struct {
	folders
	pattern

	paths map[string]string // by names, which are UTF-8
}

func newTree(in folders, whole, marker string) *tree {
	return &tree{folders: in, pattern: newPattern(whole, marker)}
}

func (t *tree) list(ctx context.Context, alive func()) ([]File, error) {
	w := &walk{tree: t, alive: alive, paths: map[string]string{}}
	err := t.do(ctx, func() error {
		if info, err := t.stat(path.Join(t.root, t.single())); err == nil && t.single() != "" && info.IsDir() {
			t.pattern = newPattern(path.Join(t.root, t.single())+"/", t.marker)
		}
		return w.below("")
	})
	if err != nil {
		return nil, err
	}
	t.paths = w.paths
	return t.choose(w.files), nil
}

type walk struct {
	tree  *tree
	alive func()
	files []File
	paths map[string]string
}

func (w *walk) below(folder string) error {
	t := w.tree
	entries, err := t.readDir(path.Join(t.root, folder))
	if err != nil {
		return fmt.Errorf("list %s: %w", path.Join(t.root, folder), plainly(err))
	}
	w.alive()
	for _, e := range entries {
		name := path.Join(folder, e.Name())
		if e.Mode()&fs.ModeSymlink != 0 { // to a file; folders might lead in circles
			if e, err = t.stat(path.Join(t.root, name)); err != nil || e.IsDir() {
				continue
			}
		}
		switch {
		case len(w.files) >= maxFiles:
			return errTooMany
		case e.Mode().IsRegular():
			f := File{Name: strings.ToValidUTF8(name, "?"), Stamp: stampOf(e), Modified: e.ModTime(), size: e.Size()}
			w.files, w.paths[f.Name] = append(w.files, f), path.Join(t.root, name)
		case e.IsDir() && e.Name() != "lost+found" && matches(t.parts, strings.Split(name, "/"), true):
			if err := w.below(name); err != nil {
				return err
			}
		}
	}
	return nil
}

func stampOf(info fs.FileInfo) string { return fmt.Sprint(info.Size(), " ", info.ModTime().UnixNano()) }

func plainly(err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	if errors.Is(err, syscall.EACCES) {
		return fmt.Errorf("%w: let the user that xpd runs as read it", err)
	}
	return err
}

func (t *tree) fetch(ctx context.Context, f File, to *Copy) error {
	name := t.paths[f.Name]
	return t.do(ctx, func() error {
		in, err := t.open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return ErrMoving
		} else if err != nil {
			return plainly(err)
		}
		defer in.Close()
		// The limit also hides a WriteTo that asks for the size, for which some servers take the file away.
		if err := to.Add(bufio.NewReaderSize(io.LimitReader(in, f.size+1), 1<<20)); err != nil {
			return err
		}
		if now, err := t.stat(name); to.size != f.size || err == nil && now.Size() != f.size {
			return ErrMoving
		}
		return nil
	})
}

// local are this host's folders, but for those with its secrets: a reject shows what a file holds.
type local struct{ forbidden []string }

// do leaves work behind that a network file system has made hang.
func (local) do(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l local) resolve(name string) (string, error) {
	resolved, err := filepath.EvalSymlinks(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%w on the primary's host: all hosts must share it", fs.ErrNotExist)
	} else if err != nil {
		return "", err
	}
	for _, folder := range slices.Concat(l.forbidden, []string{"/etc", "/proc", "/sys", "/run"}) {
		whole, _ := filepath.Abs(folder)
		if linked, err := filepath.EvalSymlinks(whole); err == nil {
			whole = linked
		}
		if below, err := filepath.Rel(whole, resolved); folder != "" && err == nil && filepath.IsLocal(below) {
			return "", fmt.Errorf("no feed reads from %s, which is the host's or the node's own: name another folder", whole)
		}
	}
	if strings.Contains(resolved, "/.") {
		return "", errors.New("no feed reads hidden files or folders")
	}
	return resolved, nil
}

func (l local) readDir(name string) ([]fs.FileInfo, error) {
	resolved, err := l.resolve(name)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(resolved)
	all := make([]fs.FileInfo, 0, len(entries))
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // or it is gone by now
			all = append(all, info)
		}
	}
	return all, err
}

func (local) stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

func (l local) open(name string) (io.ReadCloser, error) {
	resolved, err := l.resolve(name)
	if err != nil {
		return nil, err
	}
	return os.Open(resolved)
}

func (local) close() {}
