// Package source lists the files of a feed (a scheduled import), and copies one file at a time to this host.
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
	"github.com/xpd-platform/xpd/feed/internal/filename"
	"github.com/xpd-platform/xpd/feed/internal/paging"
	"github.com/xpd-platform/xpd/internal/words"
)

// File is a file at a source, or all pages of an HTTP response.
type File struct {
	Name     string
	Stamp    string // a change indicator, such as an ETag; "" if only the content can reveal a change
	Modified time.Time

	size     int64
	unmarked bool // the marker file that signals a complete upload is missing or older than the file
}

// ErrMoving means that a file has changed or disappeared since it was listed.
var ErrMoving = errors.New("the file is still being written, or has been removed")

// Options configures a Source.
type Options struct {
	Feed      feed.Feed
	Keys      func(part string) string // returns the credential feed.NAME.part, or "" if it is not set
	Dir       string                   // directory for temporary copies
	Forbidden []string                 // directories that no feed may read
	Patience  time.Duration            // timeout for a source that makes no progress

	Since, Until time.Time                                 // time window of an HTTP source
	Count        func(page *io.SectionReader) (int, error) // returns the number of lines in a page

	// Progress, if set, is called after each page of an HTTP response but the last, with the totals so far.
	Progress func(pages, rows int)
}

// backend accesses one kind of source. list calls reportProgress whenever the source responds, which resets the stall timeout.
type backend interface {
	list(ctx context.Context, reportProgress func()) ([]File, error)
	fetch(ctx context.Context, f File, to *Copy) error
	close()
}

// Source reads a feed's files. It connects on first use. Its errors never contain credentials.
type Source struct {
	o       Options
	backend backend
	secrets []string // the credentials that were used, to be redacted from errors

	unmarked []File // the files that the last call of List excluded because they wait for a marker file
}

// Open returns the Source of a feed, or an error if the address is invalid.
func Open(o Options) (s *Source, err error) {
	s = &Source{o: o}
	keys := o.Keys
	o.Keys = func(part string) string {
		key := keys(part)
		// A user name and the path of a key are not secret, and redacting a very short value would garble messages.
		if len(key) >= 4 && !slices.Contains([]string{"user", "ssh_key"}, part) && !slices.Contains(s.secrets, key) {
			s.secrets = append(s.secrets, key, url.QueryEscape(key))
		}
		return key
	}
	switch o.Feed.From.Kind() {
	case feed.PostgreSQL:
		s.o = o // Connect reads the password.
	case feed.Folder:
		s.backend = newTree(localFS{o.Forbidden}, o.Feed.From.Address, o.Feed.From.Marker)
	case feed.SFTP:
		s.backend, err = newSFTP(o)
	case feed.S3:
		s.backend, err = newBucket(o)
	case feed.HTTP:
		s.backend, err = newHTTPSource(o)
	}
	return s, err
}

// redact removes the credentials that were used from text, because a server may echo them.
func (s *Source) redact(text string) string {
	for _, key := range s.secrets {
		text = strings.ReplaceAll(text, key, "…")
	}
	return text
}

// withStallTimeout runs work, and cancels it if it does not call reportProgress within the timeout Options.Patience. It
// redacts the error.
func (s *Source) withStallTimeout(ctx context.Context, work func(ctx context.Context, reportProgress func()) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(s.o.Patience, func() {
		cancel(fmt.Errorf("the source has not responded for %s", words.PreciseDuration(s.o.Patience)))
	})
	defer timer.Stop()
	switch err := work(ctx, func() { timer.Reset(s.o.Patience) }); {
	case err == nil, errors.Is(err, ErrMoving):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return errors.New(s.redact(err.Error()))
	}
}

// maxFiles limits the files at a source, because every run lists all of them.
const maxFiles = 200_000

var errTooManyFiles = fmt.Errorf("the source has more than %d files: move old files elsewhere, or narrow from.address", maxFiles)

// List returns the files in name order, with numbers compared by value. It omits the files whose marker file, which signals a
// complete upload, is missing or outdated.
func (s *Source) List(ctx context.Context) (files []File, err error) {
	err = s.withStallTimeout(ctx, func(ctx context.Context, reportProgress func()) error {
		files, err = s.backend.list(ctx, reportProgress)
		return err
	})
	slices.SortFunc(files, func(a, b File) int { return filename.Compare(a.Name, b.Name) })
	s.unmarked = slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !f.unmarked })
	return slices.DeleteFunc(files, func(f File) bool { return f.unmarked }), err
}

// Unmarked returns the files that the last call of List excluded, because their marker is missing or older than the file.
func (s *Source) Unmarked() []File { return s.unmarked }

// Fetch downloads a file. The caller must close the copy.
func (s *Source) Fetch(ctx context.Context, f File) (*Copy, error) {
	c, err := NewCopy(s.o.Dir)
	if err != nil {
		return nil, err
	}
	err = s.withStallTimeout(ctx, func(ctx context.Context, reportProgress func()) error {
		if c.reportProgress = reportProgress; f.size > c.maxSize {
			return c.newTooLargeError()
		}
		return s.backend.fetch(ctx, f, c)
	})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Close closes the source's connections.
func (s *Source) Close() {
	if s.backend != nil {
		s.backend.close()
	}
}

// MaxBytes limits the size of a file before decompression, and the total size of the pages of an HTTP response.
const MaxBytes = 4 << 30

// Copy is a local copy of a source file. Its temporary file is unlinked, so it disappears when the process exits.
type Copy struct {
	Pages   []*io.SectionReader // one for a file, and one for each page of an HTTP response
	Remarks []string            // warnings about the download

	file           *os.File
	sum            hash.Hash
	size, maxSize  int64
	reportProgress func() // resets the stall timeout
}

// NewCopy returns an empty Copy in dir. The copy may use at most half of the free disk space, because PostgreSQL may
// share the disk.
func NewCopy(dir string) (*Copy, error) {
	file, err := os.CreateTemp(dir, "feed-*")
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary file for the download: %w", err)
	}
	var disk syscall.Statfs_t
	if err := errors.Join(os.Remove(file.Name()), syscall.Fstatfs(int(file.Fd()), &disk)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &Copy{file: file, sum: sha256.New(), maxSize: min(MaxBytes, int64(disk.Bavail)*disk.Bsize/2), reportProgress: func() {}}, nil //nolint:gosec // no disk is large enough to overflow
}

func (c *Copy) newTooLargeError() error {
	return fmt.Errorf("the file exceeds the size limit of %s (the smaller of %s and half of the node's free disk space): compress or split the file",
		words.Size(c.maxSize), words.Size(MaxBytes))
}

// Write implements io.Writer. It resets the stall timeout, and fails once the copy exceeds its size limit.
func (c *Copy) Write(p []byte) (int, error) {
	if c.size += int64(len(p)); c.size > c.maxSize {
		return 0, c.newTooLargeError()
	}
	c.reportProgress()
	c.sum.Write(p)
	return c.file.WriteAt(p, c.size-int64(len(p)))
}

// Add appends a page.
func (c *Copy) Add(page io.Reader) error {
	from := c.size
	_, err := io.Copy(c, page)
	c.Pages = append(c.Pages, io.NewSectionReader(c.file, from, c.size-from))
	return err
}

// reset removes all pages.
func (c *Copy) reset() {
	c.Pages, c.size = nil, 0
	c.sum.Reset()
}

// discardIfLast frees the space of a page if that page is the last. The checksum is then no longer valid.
func (c *Copy) discardIfLast(page *io.SectionReader) {
	if last := len(c.Pages) - 1; last >= 0 && c.Pages[last] == page {
		c.Pages, c.size = c.Pages[:last], c.size-page.Size()
	}
}

// limitLastPage excludes all but the first lines of the last page.
func (c *Copy) limitLastPage(lines int) {
	last := len(c.Pages) - 1
	c.Pages[last] = paging.Limit(c.Pages[last], lines)
	c.sum.Write(fmt.Append(nil, "limit ", lines))
}

// Sum returns the SHA-256 checksum of the content, in hexadecimal.
func (c *Copy) Sum() string { return hex.EncodeToString(c.sum.Sum(nil)) }

// Close frees the copy's disk space.
func (c *Copy) Close() error { return c.file.Close() }
