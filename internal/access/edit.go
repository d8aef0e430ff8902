package access

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// newFileMode lets the daemon read a token file that root has created. Token hashes are not secret.
const newFileMode = 0o644

// emptyFileHeader is the content of a token file after its last token is revoked. A completely empty file would be
// rejected as a failed copy.
const emptyFileHeader = "# NAME ROLE[,ROLE…] sha256:HEX [expires=TIME]\n"

// Timeout and poll interval for the lock that serializes edits.
const (
	lockWait = 5 * time.Second
	lockPoll = 20 * time.Millisecond
)

// Errors that callers may match with errors.Is.
var (
	ErrExists  = errors.New("a token with this name already exists")
	ErrUnknown = errors.New("no token with this name exists")
)

// Add appends e to the token file at path, and creates the file if necessary. It returns ErrExists if the name is
// taken. The file is replaced atomically.
func Add(ctx context.Context, path string, e Entry) error {
	if _, ok, err := parseLine(e.String()); err != nil {
		return fmt.Errorf("token %q: %w", e.Name, err)
	} else if !ok {
		return fmt.Errorf("token %q: a name must not start with #, which begins a comment in the token file", e.Name)
	}
	return editFile(ctx, path, func(text []byte, entries []Entry) ([]byte, error) {
		for _, old := range entries {
			if old.Name == e.Name {
				return nil, fmt.Errorf("%s: %w: revoke the existing token first, or choose another name", e.Name, ErrExists)
			}
		}
		if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
			text = append(text, '\n')
		}
		return append(text, e.String()+"\n"...), nil
	})
}

// Revoke removes the named token from the file at path and returns its entry, or ErrUnknown. Running daemons apply the
// change within about two seconds.
func Revoke(ctx context.Context, path, name string) (Entry, error) {
	var revoked Entry
	err := editFile(ctx, path, func(text []byte, _ []Entry) ([]byte, error) {
		var remaining []byte
		for line := range bytes.Lines(text) {
			if e, ok, _ := parseLine(string(line)); ok && e.Name == name {
				revoked = e
				continue
			}
			remaining = append(remaining, line...)
		}
		if revoked.Name == "" {
			return nil, fmt.Errorf("%s: %w", name, ErrUnknown)
		}
		if len(bytes.TrimSpace(remaining)) == 0 {
			remaining = []byte(emptyFileHeader)
		}
		return remaining, nil
	})
	return revoked, err
}

// editFile replaces the content of the token file at path with the result of change. A lock serializes edits across
// processes.
func editFile(ctx context.Context, path string, change func(text []byte, entries []Entry) ([]byte, error)) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target // replace the target, so that the symlink is preserved
	}
	unlock, err := lockDir(ctx, filepath.Dir(path))
	if err != nil {
		return err
	}
	defer unlock()
	var text []byte
	f, _, err := openFile(path)
	switch {
	case err == nil:
		text, err = io.ReadAll(io.LimitReader(f, maxFile+1))
		err = errors.Join(err, f.Close())
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	}
	if err != nil {
		return err
	}
	entries, err := Parse(text)
	if err != nil {
		return fmt.Errorf("token file %s: %w", path, err)
	}
	text, err = change(text, entries)
	if err != nil {
		return err
	}
	if _, err := Parse(text); err != nil {
		return fmt.Errorf("token file %s: %w", path, err)
	}
	if err := atomicfile.Rewrite(path, text, newFileMode); err != nil {
		return fmt.Errorf("token file: %w", err)
	}
	return nil
}

// lockDir blocks other edits of files in dir until unlock is called. It locks the directory because an edit replaces
// the file itself.
func lockDir(ctx context.Context, dir string) (unlock func(), err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open the directory of the token file: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	tick := time.NewTicker(lockPoll)
	defer tick.Stop()
	for {
		err := syscall.Flock(int(d.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { _ = d.Close() }, nil // closing releases the lock
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), d.Close())
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("another process has locked the directory %s: try again when that process has finished: %w", dir, ctx.Err()), d.Close())
		case <-tick.C:
		}
	}
}
