package installed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Copy is a private copy of an installation, from which one server runs. A server loads libraries such as plpgsql.so in
// each new session, and the libraries of another minor version may not work with the running binary.
//
// The copy repeats the installation's absolute paths below Root, so PostgreSQL finds the copied libraries and scripts
// without any setting. A Copy is safe for concurrent use.
type Copy struct {
	Root  string // an absolute path without symbolic links
	Owner userfs.Owner

	mu     sync.Mutex
	source layout               // the installation, once it is known
	built  bool                 // this process has built the copy, so no power failure can have damaged it
	added  map[string]time.Time // when Update last wrote each file that appeared after the server's start
}

// settleTime is how long a new file may keep changing. make install and cp write files under their final names.
const settleTime = 10 * time.Second

// Prepare makes the copy equal to the installation in binDir, and returns the directory from which to start postgres. If
// Prepare fails, that directory is binDir. No server may be running from the copy.
func (c *Copy) Prepare(ctx context.Context, binDir string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.added = nil
	if err := c.prepare(ctx, binDir); err != nil {
		c.source, c.built = layout{}, false
		return binDir, errors.Join(err, c.clear()) // The server may need the disk space.
	}
	return c.Root + c.source.bin, nil
}

func (c *Copy) prepare(ctx context.Context, binDir string) error {
	program, err := filepath.Abs(filepath.Join(binDir, "postgres"))
	if err == nil {
		program, err = filepath.EvalSymlinks(program)
	}
	if err != nil {
		return err
	}
	if c.built && c.source.bin == filepath.Dir(program) && c.isCurrent() {
		return nil
	}
	if c.source, err = queryLayout(ctx, filepath.Dir(program), c.Owner.Credential); err != nil {
		return err
	}
	const attempts = 3 // A package manager may be replacing files.
	for range attempts {
		if err := c.build(); err != nil {
			return err
		}
		if c.built = c.isCurrent(); c.built {
			return c.verify(ctx)
		}
	}
	return errors.New("the installed files keep changing")
}

func (c *Copy) build() error {
	if err := errors.Join(c.clear(), c.Owner.MkdirAndChown(c.Root)); err != nil {
		return err
	}
	return c.Owner.Run(func() error { return c.writeAll(c.source.list()) })
}

// clear empties Root. The owner may lack the permission to remove Root itself.
func (c *Copy) clear() error {
	children, _ := c.Owner.ReadDir(c.Root) // Root may not exist yet.
	var errs []error
	for _, child := range children {
		errs = append(errs, c.Owner.RemoveAll(filepath.Join(c.Root, child.Name())))
	}
	return errors.Join(errs...)
}

// isCurrent reports whether the copy has exactly the installed files, ignoring the bitcode.
func (c *Copy) isCurrent() (current bool) {
	_ = c.Owner.Run(func() error { // After an error, current is false.
		s := c.source
		installed := s.list()
		missing, replaced := c.compare(installed)
		copied := layout{c.Root + s.bin, c.Root + s.lib, c.Root + s.share, c.Root + s.locale, c.Root + s.etc}.list()
		current = len(missing)+len(replaced) == 0 && len(copied) == len(installed)
		return nil
	})
	return current
}

// verify checks that the copied server can run, which a noexec mount prevents, and that it uses the copied directories.
func (c *Copy) verify(ctx context.Context) error {
	bin := c.Root + c.source.bin
	l, err := queryLayout(ctx, bin, c.Owner.Credential)
	if err != nil {
		return err
	}
	if l.lib != c.Root+c.source.lib || l.share != c.Root+c.source.share {
		return fmt.Errorf("the installation in %s is not relocatable", c.source.bin)
	}
	if _, err := QueryVersion(bin, c.Owner.Credential); err != nil {
		return fmt.Errorf("run %s/postgres: %w", bin, err)
	}
	return nil
}

// Contains reports whether the program with this path is part of the copy.
func (c *Copy) Contains(program string) bool { return strings.HasPrefix(program, c.Root+"/") }

// Difference describes how an installation differs from the copy that a server runs from.
type Difference struct {
	Replaced []string // the installed files whose earlier version the server keeps using
	Dirs     []string // the installed directories in which new extensions appear
}

// Update adds newly installed files, such as those of an extension, to the copy from which program is running. Update does
// not replace or remove the files that the server already has. If withBitcode is true, it also adds the JIT bitcode, which
// is optional and has most of an installation's files.
func (c *Copy) Update(ctx context.Context, program string, withBitcode bool) (Difference, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := os.Stat(program); err != nil {
		return Difference{}, err
	}
	if bin := filepath.Dir(program); bin != c.Root+c.source.bin { // An earlier xpd process has started the server.
		l, err := queryLayout(ctx, bin, c.Owner.Credential)
		if err != nil {
			return Difference{}, err
		}
		c.source = l.without(c.Root)
	}
	d := Difference{Dirs: []string{c.source.lib, filepath.Join(c.source.share, "extension")}}
	err := c.Owner.Run(func() (err error) {
		if d.Replaced, err = c.addNewFiles(); err != nil || len(d.Replaced) > 0 || !withBitcode {
			return err // The installed bitcode is valid only for the installed binaries.
		}
		return c.addBitcode()
	})
	return d, err
}

// addNewFiles copies the files that the copy lacks, and returns the paths of the files that differ.
func (c *Copy) addNewFiles() (replaced []string, err error) {
	wanted, changed := c.compare(c.source.list())
	for _, e := range changed {
		if time.Since(c.added[e.path]) < settleTime {
			wanted = append(wanted, e)
		} else {
			replaced = append(replaced, e.path)
		}
	}
	if c.added == nil {
		c.added = map[string]time.Time{}
	}
	for _, e := range wanted {
		c.added[e.path] = time.Now()
	}
	return replaced, c.writeAll(wanted)
}

// addBitcode copies the missing bitcode. PostgreSQL ends a session that finds an index without its modules, so the indexes
// come last, and only if no package was upgraded meanwhile.
func (c *Copy) addBitcode() error {
	missing, changed := c.compare(c.source.listTree(c.source.bitcode()))
	if len(missing) == 0 || len(changed) > 0 {
		return nil
	}
	isIndex := func(e entry) bool { return strings.HasSuffix(e.path, ".index.bc") }
	if err := c.writeAll(slices.DeleteFunc(slices.Clone(missing), isIndex)); err != nil {
		return err
	}
	missing, changed = c.compare(slices.Concat(c.source.list(), c.source.listTree(c.source.bitcode())))
	if len(changed) > 0 {
		return nil
	}
	return c.writeAll(missing)
}

// compare returns the entries that the copy lacks, and the entries that differ from the copy.
func (c *Copy) compare(entries []entry) (missing, changed []entry) {
	for _, e := range entries {
		info, err := os.Lstat(c.Root + e.path)
		if err != nil {
			missing = append(missing, e)
			continue
		}
		copied := entry{path: e.path}
		if info.Mode().IsRegular() {
			copied.size, copied.modified = info.Size(), info.ModTime().Unix()
		} else {
			copied.link, _ = os.Readlink(c.Root + e.path) // In Owner.Run. After an error, the entries differ.
		}
		if copied != e {
			changed = append(changed, e)
		}
	}
	return missing, changed
}

func (c *Copy) writeAll(entries []entry) error {
	for _, e := range entries {
		if err := c.write(e); err != nil {
			return fmt.Errorf("copy %s: %w", e.path, err)
		}
	}
	return nil
}

// write copies one entry atomically, because a running server may read the file at any time.
func (c *Copy) write(e entry) error {
	to, temp := c.Root+e.path, filepath.Join(c.Root, "incomplete")
	if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.RemoveAll(temp)); err != nil { // In Owner.Run.
		return err
	}
	var err error
	if e.link != "" {
		err = os.Symlink(e.link, temp) // In Owner.Run.
	} else {
		err = copyFile(e, temp)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // The file was uninstalled meanwhile.
		return nil
	case err != nil:
		return errors.Join(err, os.RemoveAll(temp)) // In Owner.Run.
	}
	return os.Rename(temp, to) // In Owner.Run.
}

// copyFile copies the content and the modification time. It makes no hard link, through which a recursive chown of the
// node's directory would change the installed file.
func copyFile(e entry, to string) error {
	from, err := os.Open(e.path) // In Owner.Run.
	if err != nil {
		return err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	if info.Mode()&0o100 != 0 {
		// A child that another goroutine forks would inherit the open file, and the program could not run (ETXTBSY).
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o400|info.Mode()&0o100) // In Owner.Run.
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Close(), os.Chtimes(to, time.Time{}, info.ModTime())) // In Owner.Run.
}
