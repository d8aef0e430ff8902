package client

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Each line of a segment file has one of these kinds, a space, and the entry's JSON in the format of the API.
const (
	kindEvent    = "event"
	kindExposure = "exposure"
	kindMerge    = "merge"
	// A decision is an assignment that was made by local evaluation.
	kindDecision = "decision"

	kindCount = 4
)

const segmentSuffix = ".xpd-queue"

// segment is one file of a spool. spool.mu guards its fields.
type segment struct {
	file    *os.File   // replaced only under both spool.mu and inUse
	inUse   sync.Mutex // held while file is read or deleted
	size    int64
	pending int  // the number of entries that are not yet delivered or dropped
	damaged bool // the file was deleted or fsync has failed, so only the open file is known to have the entries; only sync sets it
}

// line is a line of a segment file. Its kind is empty if the line is incomplete or has an unknown kind.
type line struct {
	entry

	kind string
}

// lines yields the lines of s from offset onwards.
func (s *segment) lines(offset int64) iter.Seq2[line, error] {
	return func(yield func(line, error) bool) {
		s.inUse.Lock()
		defer s.inUse.Unlock()
		in := bufio.NewReader(io.NewSectionReader(s.file, offset, math.MaxInt64-offset))
		for end := offset; ; {
			text, err := in.ReadBytes('\n')
			if err != nil && !errors.Is(err, io.EOF) {
				yield(line{}, err)
				return
			}
			end += int64(len(text))
			if len(text) == 0 || !yield(parseLine(text, end), nil) {
				return
			}
		}
	}
}

// parseLine splits a line that ends at the offset end. It validates the JSON only if the line break is missing, so that
// counting the entries of a large spool is quick.
func parseLine(text []byte, end int64) line {
	kind, value, _ := bytes.Cut(bytes.TrimSpace(text), []byte(" "))
	l := line{entry: entry{value, end}}
	for _, known := range [...]string{kindEvent, kindExposure, kindMerge, kindDecision} {
		if string(kind) == known && (text[len(text)-1] == '\n' || json.Valid(value)) {
			l.kind = known
		}
	}
	return l
}

// delete deletes the file of a segment that the spool has forgotten.
func (s *segment) delete() {
	s.inUse.Lock()
	defer s.inUse.Unlock()
	deleteFile(s.file)
}

func deleteFile(file *os.File) {
	_ = file.Close()           // the contents are no longer needed
	_ = os.Remove(file.Name()) // at worst, the entries are sent again
}

// createQueueFile creates and locks a file whose name sorts after the earlier files. It creates dir if necessary.
func createQueueFile(dir string) (*os.File, error) {
	pattern := time.Now().UTC().Format("20060102T150405.000000000") + "-*" + segmentSuffix
	file, err := os.CreateTemp(dir, pattern)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
		syncDirectory(filepath.Dir(dir))
		file, err = os.CreateTemp(dir, pattern)
	}
	if err != nil {
		return nil, err
	}
	if err := lockFile(file); err != nil {
		deleteFile(file)
		return nil, fmt.Errorf("lock %s: %w", file.Name(), err)
	}
	return file, nil
}

// claimQueueFile opens and locks a file. It returns nil if another Recorder owns the file, or if the file is empty and
// less than an hour old.
func claimQueueFile(path string) (*os.File, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 && time.Since(info.ModTime()) < time.Hour { // the creator may be about to lock the file
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if lockFile(file) != nil {
		return nil, file.Close()
	}
	return file, nil
}

func syncDirectory(path string) {
	if dir, err := os.Open(path); err == nil {
		_ = dir.Sync() // not every system can sync a directory
		_ = dir.Close()
	}
}
