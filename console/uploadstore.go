package console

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
)

// The limits for uploads. Larger files should be loaded with xpd import, so that nobody has to wait in a browser.
const (
	maxStoredUploadBytes = 20 << 20
	maxStoredUploads     = 8
	uploadTTL            = time.Hour
)

// withUpload wraps a handler whose form may include a file. It extends the write deadline, which started with the
// upload's first byte, and removes the form's temporary files afterwards.
func withUpload(h handler) handler {
	return func(v *visit) error {
		_ = http.NewResponseController(v.w).SetWriteDeadline(time.Now().Add(reportTimeout + pageTimeout)) // fails only on a closed connection
		if form := v.r.MultipartForm; form != nil {
			defer func() { _ = form.RemoveAll() }() // the system also clears temporary files
		}
		return h(v)
	}
}

// uploadStore keeps uploaded files between the preview and the import, because a browser does not send a file twice.
type uploadStore struct {
	mu    sync.Mutex
	files []*storedUpload // oldest first
}

// storedUpload is one uploaded file. It has its own directory, which also holds the import's checkpoint and rejects
// file.
type storedUpload struct {
	id, name, dir string
	owner         string // the uploader's CSRF token; no other browser can access the file

	busy     sync.Mutex // held during a preview, an import or the removal of the file
	imported string     // the settings of the last import, to which the checkpoint belongs
}

func newUploadStore() *uploadStore { return &uploadStore{} }

func (f *storedUpload) path() string        { return filepath.Join(f.dir, "upload") }
func (f *storedUpload) rejectsPath() string { return filepath.Join(f.dir, "rejects.csv") }

// put stores a file for uploadTTL, and evicts the oldest file if there are too many. owner is the uploader's CSRF token.
func (s *uploadStore) put(owner, name string, content io.Reader) (*storedUpload, error) {
	dir, err := os.MkdirTemp("", "xpd-upload-")
	if err != nil {
		return nil, fmt.Errorf("store the uploaded file: %w", err)
	}
	f := &storedUpload{id: rand.Text(), name: name, dir: dir, owner: owner}
	file, err := os.OpenFile(f.path(), os.O_WRONLY|os.O_CREATE, 0o600)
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

// get returns the upload with the given ID, or nil if it has expired or its uploader's CSRF token is not owner.
func (s *uploadStore) get(owner, id string) *storedUpload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.files, func(f *storedUpload) bool { return f.id == id && f.owner == owner }); i >= 0 {
		return s.files[i]
	}
	return nil
}

func (s *uploadStore) remove(f *storedUpload) {
	s.mu.Lock()
	s.files = slices.DeleteFunc(s.files, func(o *storedUpload) bool { return o == f })
	s.mu.Unlock()
	f.busy.Lock()
	defer f.busy.Unlock()
	_ = os.RemoveAll(f.dir) // the system also clears temporary files
}

// withStore returns a handler that calls h with the store files.
func withStore(files *uploadStore, h func(*visit, *uploadStore) error) handler {
	return func(v *visit) error { return h(v, files) }
}
