package major

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// controlFile is the last entry of the archive, so that a truncated archive yields no usable data directory.
const controlFile = "global/pg_control"

// Pack writes the upgraded data directory newData to w, as a compressed tar archive for another standby. For files that
// are hard links into the old directory data, the archive contains only the name, which pg_upgrade preserves.
func Pack(owner userfs.Owner, data, newData string, w io.Writer) error {
	compressed := s2.NewWriter(w)
	p := packer{owner, data, newData, tar.NewWriter(compressed)}
	return errors.Join(p.addAll(), compressed.Close())
}

type packer struct {
	owner         userfs.Owner
	data, newData string
	out           *tar.Writer
}

func (p packer) addAll() error {
	err := fs.WalkDir(p.owner.DirFS(p.newData), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == controlFile {
			return err
		}
		return p.add(path)
	})
	if err != nil {
		return err
	}
	return errors.Join(p.add(controlFile), p.out.Close())
}

func (p packer) add(path string) error {
	f, err := p.owner.Open(filepath.Join(p.newData, path))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return p.out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: path})
	}
	if old, err := os.Stat(filepath.Join(p.data, path)); err == nil && os.SameFile(old, info) && info.Size() > 0 {
		return p.out.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: path, Linkname: path})
	}
	if err := p.out.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: path, Size: info.Size()}); err != nil {
		return err
	}
	_, err = io.Copy(p.out, f)
	return err
}

// Unpack builds the standby data directory newData from the output of Pack and from the local data, and syncs it to disk.
// The local server must have stopped at the same LSN as the server that ran Pack.
func Unpack(owner userfs.Owner, data, newData string, r io.Reader) error {
	if err := unpackAll(owner, tar.NewReader(s2.NewReader(r)), data, newData); err != nil {
		return fmt.Errorf("cannot combine the upgraded catalogs with this node's table files: %w", err)
	}
	return syncFileSystem(owner, newData)
}

func unpackAll(owner userfs.Owner, in *tar.Reader, data, newData string) error {
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		if err := unpackEntry(owner, h.Typeflag, h.Name, in, data, newData); err != nil {
			return err
		}
		if h.Name == controlFile {
			return owner.ReplaceUnsynced(filepath.Join(newData, "standby.signal"), nil)
		}
	}
}

func unpackEntry(owner userfs.Owner, kind byte, name string, content io.Reader, data, newData string) error {
	if !filepath.IsLocal(name) {
		return fmt.Errorf("archive entry %q is outside the data directory", name)
	}
	to := filepath.Join(newData, name)
	switch kind {
	case tar.TypeDir:
		return owner.Mkdir(to)
	case tar.TypeLink:
		err := owner.Link(filepath.Join(data, name), to)
		if errors.Is(err, fs.ErrNotExist) && (strings.Contains(name, "_fsm") || strings.Contains(name, "_vm")) {
			return nil // Each server creates free space maps and visibility maps on demand.
		}
		return err
	}
	if _, err := os.Lstat(to); err == nil { // The existing file may be a hard link into the live data.
		return fmt.Errorf("archive entry %s already exists in the new data directory", name)
	}
	return writeFile(owner, to, content)
}
