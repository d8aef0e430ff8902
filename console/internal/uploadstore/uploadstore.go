// Package uploadstore keeps uploaded files on this node between their preview and their confirmation.
package uploadstore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/console/internal/web"
)

// The limits for uploads. Larger files should be loaded with xpd import, so that nobody has to wait in a browser.
const (
	MaxFileBytes     = 20 << 20
	maxStoredUploads = 8
	uploadTTL        = time.Hour
)

// WithUpload wraps a handler whose form may include a file. It extends the write deadline, which started with the
// upload's first byte, and removes the form's temporary files afterwards.
func WithUpload(h web.Handler) web.Handler {
	return func(v *web.Visit) error {
		_ = http.NewResponseController(v.Writer).SetWriteDeadline(time.Now().Add(web.ReportTimeout + web.PageTimeout)) // fails only on a closed connection
		if form := v.Request.MultipartForm; form != nil {
			defer func() { _ = form.RemoveAll() }() // the system also clears temporary files
		}
		return h(v)
	}
}

// Store keeps uploaded files between the preview and the import, because a browser does not send a file twice.
type Store struct {
	mu    sync.Mutex
	files []*File // oldest first
}

// File is one uploaded file. It has its own directory, which also holds the import's checkpoint and rejects
// file.
type File struct {
	ID, Name, dir string
	owner         string // the uploader's CSRF token; no other browser can access the file

	Busy     sync.Mutex // held during a preview, an import or the removal of the file
	Imported string     // the settings of the last import, to which the checkpoint belongs
}

// NewStore returns an empty store.
func NewStore() *Store { return &Store{} }

// Path returns the path of the uploaded content.
func (f *File) Path() string { return filepath.Join(f.dir, "upload") }

// RejectsPath returns the path of the file with the lines that the import rejected.
func (f *File) RejectsPath() string { return filepath.Join(f.dir, "rejects.csv") }

// Put stores a file for uploadTTL, and evicts the oldest file if there are too many. owner is the uploader's CSRF token.
func (s *Store) Put(owner, name string, content io.Reader) (*File, error) {
	dir, err := os.MkdirTemp("", "xpd-upload-")
	if err != nil {
		return nil, fmt.Errorf("store the uploaded file: %w", err)
	}
	f := &File{ID: rand.Text(), Name: name, dir: dir, owner: owner}
	file, err := os.OpenFile(f.Path(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = io.Copy(file, content)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("store the uploaded file: %w", errors.Join(err, os.RemoveAll(dir)))
	}
	s.mu.Lock()
	s.files = append(s.files, f)
	oldest, full := s.files[0], len(s.files) > maxStoredUploads
	s.mu.Unlock()
	if full {
		s.remove(oldest)
	}
	time.AfterFunc(uploadTTL, func() { s.remove(f) })
	return f, nil
}

// Get returns the upload with the given ID, or nil if it has expired or its uploader's CSRF token is not owner.
func (s *Store) Get(owner, id string) *File {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.files, func(f *File) bool { return f.ID == id && f.owner == owner }); i >= 0 {
		return s.files[i]
	}
	return nil
}

func (s *Store) remove(f *File) {
	s.mu.Lock()
	s.files = slices.DeleteFunc(s.files, func(o *File) bool { return o == f })
	s.mu.Unlock()
	f.Busy.Lock()
	defer f.Busy.Unlock()
	_ = os.RemoveAll(f.dir) // the system also clears temporary files
}

// WithStore returns a handler that passes files to h.
func WithStore(files *Store, h func(*web.Visit, *Store) error) web.Handler {
	return func(v *web.Visit) error { return h(v, files) }
}
