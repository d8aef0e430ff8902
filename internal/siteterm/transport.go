package siteterm

import (
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// Transport shares one Tracker among all users of an http.Transport, and keeps the term in a file across restarts.
type Transport struct {
	*http.Transport

	tracker Tracker
	path    string
	logger  *slog.Logger

	mu     sync.Mutex
	saved  *Term
	failed bool // the latest attempt to save has failed
}

// NewTransport returns a Transport that starts with the term in the file at path. Problems with the file are only logged, because
// they must not fail requests.
func NewTransport(base *http.Transport, path string, logger *slog.Logger) *Transport {
	t := &Transport{Transport: base, path: path, logger: logger}
	text, err := os.ReadFile(path)
	if term := parseTerm(strings.TrimSpace(string(text))); term.Pair != "" {
		t.saved = &term
		t.tracker.newest.Store(t.saved)
	} else if !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("ignoring the saved site term, because its file is damaged or unreadable", "file", path, "error", err)
	}
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	t.tracker.Stamp(r.Header)
	resp, err := t.Transport.RoundTrip(r)
	if err == nil {
		t.tracker.Observe(resp.Header)
		t.saveTerm()
	}
	return resp, err
}

// saveTerm writes the newest term to the file, unless the file has that term.
func (t *Transport) saveTerm() {
	t.mu.Lock()
	defer t.mu.Unlock()
	newest := t.tracker.newest.Load()
	if newest == t.saved {
		return
	}
	err := os.MkdirAll(filepath.Dir(t.path), 0o700)
	if err == nil {
		err = atomicfile.Replace(t.path, []byte(newest.String()+"\n"), 0o600)
	}
	if err == nil {
		t.saved = newest
	} else if !t.failed {
		t.logger.Warn("cannot save the site term, so this process could return to a replaced site after a restart", "error", err)
	}
	t.failed = err != nil
}
