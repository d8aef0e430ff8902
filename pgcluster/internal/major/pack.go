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

// controlFile comes last in a pack, so that one which was cut off makes no data.
const controlFile = "global/pg_control"

// Pack writes fresh for another standby. Of the files that it shares with data there is only the
// name: pg_upgrade keeps the names.
func Pack(owner userfs.Owner, data, fresh string, w io.Writer) error {
	squeezed := s2.NewWriter(w)
	p := packer{owner, data, fresh, tar.NewWriter(squeezed)}
	err := func() error {
		err := fs.WalkDir(owner.DirFS(fresh), ".", func(path string, _ fs.DirEntry, err error) error {
			if err != nil || path == controlFile {
				return err
			}
			return p.add(path)
		})
		if err != nil {
			return err
		}
		return errors.Join(p.add(controlFile), p.out.Close())
	}()
	return errors.Join(err, squeezed.Close())
}

type packer struct {
	owner       userfs.Owner
	data, fresh string
	out         *tar.Writer
}

func (p packer) add(path string) error {
	f, err := p.owner.Open(filepath.Join(p.fresh, path))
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

// Unpack makes fresh, the data of a standby, of a pack and of data that have stopped where those
// of the pack's source have. When it returns they are durable.
func Unpack(owner userfs.Owner, data, fresh string, r io.Reader) error {
	in := tar.NewReader(s2.NewReader(r))
	err := func() error {
		for {
			h, err := in.Next()
			if errors.Is(err, io.EOF) {
				return io.ErrUnexpectedEOF
			}
			if err != nil {
				return err
			}
			if err := unpackOne(owner, h, in, data, fresh); err != nil {
				return err
			}
			if h.Name == controlFile {
				return owner.Replace(filepath.Join(fresh, "standby.signal"), nil)
			}
		}
	}()
	if err != nil {
		return fmt.Errorf("join the new catalogs to this node's tables: %w", err)
	}
	return syncAll(owner, fresh)
}

func unpackOne(owner userfs.Owner, h *tar.Header, content io.Reader, data, fresh string) error {
	if !filepath.IsLocal(h.Name) {
		return fmt.Errorf("%q is not within the data", h.Name)
	}
	to := filepath.Join(fresh, h.Name) //nolint:gosec // see above
	switch h.Typeflag {
	case tar.TypeDir:
		return owner.Mkdir(to)
	case tar.TypeLink:
		err := owner.Link(filepath.Join(data, h.Name), to)
		if errors.Is(err, fs.ErrNotExist) && (strings.Contains(h.Name, "_fsm") || strings.Contains(h.Name, "_vm")) {
			return nil // each server makes these maps when it needs them
		}
		return err
	}
	if _, err := os.Lstat(to); err == nil { // it may be a link to the data that count
		return fmt.Errorf("%s comes twice", h.Name)
	}
	return writeFile(owner, to, content)
}
