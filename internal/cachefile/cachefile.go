// Package cachefile keeps the latest definitions in a JSON file, for an SDK, an edge or a node that starts during an outage. It writes
// in the background, so that a slow or full disk delays nothing else.
package cachefile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

const (
	name          = "definitions.json"
	retryInterval = time.Second
)

// File is a cache file with content of the type T. Its modification time is when Save last confirmed the content.
type File[T any] struct {
	path    string
	logger  *slog.Logger
	latest  atomic.Pointer[T]
	updated chan struct{}
}

// New returns the cache file of a directory, without accessing the disk.
func New[T any](dir string, logger *slog.Logger) *File[T] {
	if abs, err := filepath.Abs(dir); err == nil { // The process may change its working directory.
		dir = abs
	}
	return &File[T]{path: filepath.Join(dir, name), logger: logger, updated: make(chan struct{}, 1)}
}

// Load calls use with the content and the modification time of the file, if the file exists. It logs any error, including that of use.
func (f *File[T]) Load(use func(content T, savedAt time.Time) error) {
	if err := f.read(use); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.logger.Warn("xpd: ignoring the cached definitions; the file is replaced when the cluster responds", "file", f.path, "error", err)
	}
}

func (f *File[T]) read(use func(T, time.Time) error) error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(f.path)
	if err != nil {
		return err
	}
	var content T
	if err := json.Unmarshal(text, &content); err != nil {
		return err
	}
	return use(content, info.ModTime())
}

// Save makes Run store content, which must not be modified afterwards. It returns immediately.
func (f *File[T]) Save(content T) {
	f.latest.Store(&content)
	select {
	case f.updated <- struct{}{}:
	default:
	}
}

// Run stores the content of the latest call of Save until ctx ends, and then stores any remaining update. It retries a failed write.
func (f *File[T]) Run(ctx context.Context) {
	var retry <-chan time.Time // nil unless the latest write has failed
	for ctx.Err() == nil || len(f.updated) > 0 {
		select {
		case <-f.updated:
		case <-retry:
		case <-ctx.Done():
			if retry == nil {
				continue
			}
		}
		err := f.store(f.latest.Load())
		switch {
		case err != nil && retry == nil:
			f.logger.WarnContext(ctx, "xpd: could not cache the definitions, so a restart during an outage would serve no flags; retrying", "error", err)
		case err == nil && retry != nil:
			f.logger.InfoContext(ctx, "xpd: the definitions are cached again", "file", f.path)
		}
		if retry = nil; err != nil {
			retry = time.After(retryInterval)
		}
	}
}

// store makes the file have the given content. If it cannot replace outdated content, it deletes the file, because that content may
// lack a kill switch or still list an erased user.
func (f *File[T]) store(content *T) error {
	text, err := json.Marshal(content)
	if err == nil {
		if old, readErr := os.ReadFile(f.path); readErr == nil && bytes.Equal(old, text) {
			return os.Chtimes(f.path, time.Time{}, time.Now())
		}
		err = f.replace(text)
	}
	if err != nil {
		_ = os.Remove(f.path) // The file may not exist.
	}
	return err
}

// replace writes the file atomically. Only the owner can read the file, because the definitions contain salts and hashes of IDs.
// The temporary file has a random name, because several processes can share the directory.
func (f *File[T]) replace(text []byte) error {
	dir := filepath.Dir(f.path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(dir, name+".*.tmp")
	if err != nil {
		return err
	}
	_, err = temp.Write(text)
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), f.path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // The error of the write is more useful.
	}
	return err
}
