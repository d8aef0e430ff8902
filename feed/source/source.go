// Package source lists the files of a feed, and copies one at a time to this host.
package source

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/words"
)

// File is one at a source, or all pages of an answer.
type File struct {
	Name     string
	Stamp    string // changes with the content; "": only the content can tell
	Modified time.Time

	size int64
}

// ErrMoving is for a file that went or changed since it was listed.
var ErrMoving = errors.New("it is still being written, or gone")

// Options is what a source is opened with.
type Options struct {
	Feed      feed.Feed
	Keys      func(part string) string
	Dir       string        // for copies
	Forbidden []string      // folders that are nobody's source
	Patience  time.Duration // with a source that says nothing

	Since, Until time.Time                                 // of HTTP
	Count        func(page *io.SectionReader) (int, error) // its lines
}

type lister interface {
	list(ctx context.Context, alive func()) ([]File, error)
	fetch(ctx context.Context, f File, to *Copy) error
	close()
}

// Source has not connected before it is used. None of its errors holds a key.
type Source struct {
	o       Options
	of      lister
	secrets []string
}

// Open returns an error for an address that is none.
func Open(o Options) (s *Source, err error) {
	s = &Source{o: o}
	keys := o.Keys
	o.Keys = func(part string) string {
		key := keys(part)
		if len(key) >= 4 && !slices.Contains([]string{"user", "ssh_key"}, part) && !slices.Contains(s.secrets, key) {
			s.secrets = append(s.secrets, key, url.QueryEscape(key))
		}
		return key
	}
	switch o.Feed.From.Kind() {
	case feed.Folder:
		s.of = newTree(local{o.Forbidden}, o.Feed.From.Address, o.Feed.From.Marker)
	case feed.SFTP:
		s.of, err = newSFTP(o)
	case feed.S3:
		s.of, err = newBucket(o)
	case feed.HTTP:
		s.of, err = newPages(o)
	}
	return s, err
}

// hide takes the keys that were used out of a text, as a server may repeat them.
func (s *Source) hide(text string) string {
	for _, key := range s.secrets {
		text = strings.ReplaceAll(text, key, "…")
	}
	return text
}

// watched does work until that has shown no sign of life for too long.
func (s *Source) watched(ctx context.Context, work func(ctx context.Context, alive func()) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(s.o.Patience, func() {
		cancel(fmt.Errorf("the source has said nothing for %s", words.Brief(s.o.Patience)))
	})
	defer timer.Stop()
	switch err := work(ctx, func() { timer.Reset(s.o.Patience) }); {
	case err == nil, errors.Is(err, ErrMoving):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return errors.New(s.hide(err.Error()))
	}
}

// maxFiles bounds those at a source, all of which each run lists.
const maxFiles = 200_000

var errTooMany = fmt.Errorf("there are more than %d files: move old ones away, or name fewer", maxFiles)

// List returns the files by their names.
func (s *Source) List(ctx context.Context) (all []File, err error) {
	err = s.watched(ctx, func(ctx context.Context, alive func()) error {
		all, err = s.of.list(ctx, alive)
		return err
	})
	slices.SortFunc(all, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// Fetch returns a copy, which the caller closes.
func (s *Source) Fetch(ctx context.Context, f File) (*Copy, error) {
	c, err := NewCopy(s.o.Dir)
	if err != nil {
		return nil, err
	}
	err = s.watched(ctx, func(ctx context.Context, alive func()) error {
		if c.alive = alive; f.size > c.room {
			return c.tooLarge()
		}
		return s.of.fetch(ctx, f, c)
	})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Close ends its connections.
func (s *Source) Close() { s.of.close() }

// MaxBytes bounds a file as it is stored, and all pages of an answer together.
const MaxBytes = 4 << 30

// Copy is a file on this host that has no name, and so goes with the process.
type Copy struct {
	Pages   []*io.SectionReader
	Remarks []string

	file       *os.File
	sum        hash.Hash
	size, room int64
	alive      func()
}

// NewCopy returns one without pages. It leaves half of what is free on the disk, which may be PostgreSQL's.
func NewCopy(dir string) (*Copy, error) {
	file, err := os.CreateTemp(dir, "feed-*")
	if err != nil {
		return nil, fmt.Errorf("make room for a copy: %w", err)
	}
	var disk syscall.Statfs_t
	if err := errors.Join(os.Remove(file.Name()), syscall.Fstatfs(int(file.Fd()), &disk)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &Copy{file: file, sum: sha256.New(), room: min(MaxBytes, int64(disk.Bavail)*disk.Bsize/2), alive: func() {}}, nil //nolint:gosec // no disk is as large
}

func (c *Copy) tooLarge() error {
	return fmt.Errorf("is larger than %s, which is %s or half of what is free on the node's disk: have it packed, or written in several files", words.Size(c.room), words.Size(MaxBytes))
}

// Write implements io.Writer.
func (c *Copy) Write(p []byte) (int, error) {
	if c.size += int64(len(p)); c.size > c.room {
		return 0, c.tooLarge()
	}
	c.alive()
	c.sum.Write(p)
	return c.file.Write(p)
}

// Add appends a page.
func (c *Copy) Add(page io.Reader) error {
	from := c.size
	_, err := io.Copy(c, page)
	c.Pages = append(c.Pages, io.NewSectionReader(c.file, from, c.size-from))
	return err
}

// Sum stands for the content.
func (c *Copy) Sum() string { return hex.EncodeToString(c.sum.Sum(nil)) }

// Close gives the room back.
func (c *Copy) Close() error { return c.file.Close() }
