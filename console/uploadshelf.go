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

// Bounds of uploads. What is larger is for xpd import, which nobody has to wait for in a browser.
const (
	maxShelvedBytes = 20 << 20
	maxShelved      = 8
	shelfTime       = time.Hour
)

// withFile is h for a form that may bring a file: its time began with the first byte of that, and
// what did not fit into memory is on the disk.
func withFile(h handler) handler {
	return func(v *visit) error {
		_ = http.NewResponseController(v.w).SetWriteDeadline(time.Now().Add(reportTime + pageTime)) // on a closed connection it changes nothing
		if form := v.r.MultipartForm; form != nil {
			defer func() { _ = form.RemoveAll() }() // as in drop
		}
		return h(v)
	}
}

// shelf keeps files between their preview and their import, as no browser sends one twice unasked.
type shelf struct {
	mu    sync.Mutex
	files []*shelved // the oldest first
}

// shelved is one file, in a folder of its own with the notes and rejects of its import.
type shelved struct {
	id, name, dir string
	owner         string // the token of the browser's forms: nobody else gets at it

	busy     sync.Mutex
	imported string // the settings of the last import, to which its notes belong
}

func newShelf() *shelf { return &shelf{} }

func (f *shelved) path() string    { return filepath.Join(f.dir, "upload") }
func (f *shelved) rejects() string { return filepath.Join(f.dir, "rejects.csv") }

// put keeps a file for a while, and lets go of the oldest if there are too many.
func (s *shelf) put(owner, name string, content io.Reader) (*shelved, error) {
	dir, err := os.MkdirTemp("", "xpd-upload-")
	if err != nil {
		return nil, fmt.Errorf("keep an upload: %w", err)
	}
	f := &shelved{id: rand.Text(), name: name, dir: dir, owner: owner}
	file, err := os.OpenFile(f.path(), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = io.Copy(file, content)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("keep an upload: %w", errors.Join(err, os.RemoveAll(dir)))
	}
	s.mu.Lock()
	s.files = append(s.files, f)
	oldest, full := s.files[0], len(s.files) > maxShelved
	s.mu.Unlock()
	if full {
		s.drop(oldest)
	}
	time.AfterFunc(shelfTime, func() { s.drop(f) })
	return f, nil
}

// get returns nil if the file is gone, or somebody else's.
func (s *shelf) get(owner, id string) *shelved {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.files, func(f *shelved) bool { return f.id == id && f.owner == owner }); i >= 0 {
		return s.files[i]
	}
	return nil
}

func (s *shelf) drop(f *shelved) {
	s.mu.Lock()
	s.files = slices.DeleteFunc(s.files, func(o *shelved) bool { return o == f })
	s.mu.Unlock()
	f.busy.Lock()
	defer f.busy.Unlock()
	_ = os.RemoveAll(f.dir) // it is among the temporary files, which the system clears too
}
