package csvimport

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/internal/sheet"
	"github.com/xpd-platform/xpd/tabular"
)

// reject is a line that was left out.
type reject struct {
	tabular.Row

	reason string
}

// rejectsFile is a CSV file of the lines that were left out. It exists only if there
// are some. Behind the number of a line, the reason and the line as it was, it has the
// columns of the input, so that it can be mended and imported in its turn.
type rejectsFile struct {
	path   string
	header []string // of the input
	size   int64
	file   *os.File // nil until the first reject
	older  string   // where the file of an earlier import is now
}

// openRejects keeps the first size bytes of what an earlier try wrote, since what
// follows belongs to a batch that will be sent again. The file of another import gets
// another name.
func openRejects(path string, size int64, header []string) (*rejectsFile, error) {
	r := &rejectsFile{path: path, size: size, header: header}
	if size > 0 {
		return r, r.open()
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return r, nil // such as /dev/null
	}
	r.older, err = putAside(path)
	return r, err
}

// putAside renames the file at path to the first name with a number that is free.
func putAside(path string) (string, error) {
	ending := filepath.Ext(path)
	for i := 1; ; i++ {
		name := strings.TrimSuffix(path, ending) + "." + strconv.Itoa(i) + ending
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return name, os.Rename(path, name)
		} else if err != nil {
			return "", err
		}
	}
}

func (r *rejectsFile) open() error {
	f, err := os.OpenFile(r.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	r.file = f
	if info, err := f.Stat(); err == nil && !info.Mode().IsRegular() {
		return nil // such as /dev/null, which has no size
	}
	if err := f.Truncate(r.size); err != nil {
		return fmt.Errorf("cut %s to what is done: %w", r.path, err)
	}
	return nil
}

// ownColumns returns the names of the columns before those of the input, which may be a
// file of rejects itself: then it has them, and they are written anew.
func ownColumns(header []string) (own []string, inputHas bool) {
	own = []string{"line", "reason", "raw"}
	if len(header) > len(own) && slices.Equal(header[:len(own)], own) {
		return own, true
	}
	for i, name := range own {
		if slices.Contains(header, name) {
			own[i] = "rejected " + name
		}
	}
	return own, false
}

// add appends rejects.
func (r *rejectsFile) add(rejects []reject) error {
	if len(rejects) == 0 {
		return nil
	}
	own, inputHas := ownColumns(r.header)
	skip := 0
	if inputHas {
		skip = len(own)
	}
	var text bytes.Buffer
	w := csv.NewWriter(&text)
	if r.file == nil {
		if err := r.open(); err != nil {
			return err
		}
		_ = w.Write(slices.Concat(own, r.header[skip:])) // to memory: cannot fail
	}
	for _, j := range rejects {
		fields := j.Fields
		if len(fields) != len(r.header) {
			fields = make([]string, len(r.header)) // nobody knows which is which
		}
		line := slices.Concat([]string{strconv.FormatInt(j.Line, 10), j.reason, j.Raw}, fields[skip:])
		if tabular.IsExport(r.header) { // and so this file is read as one
			sheet.EscapeFormulas(line)
		}
		_ = w.Write(line)
	}
	w.Flush()
	n, err := r.file.WriteAt(text.Bytes(), r.size)
	r.size += int64(n)
	return err
}

func (r *rejectsFile) close() error {
	if r.file == nil {
		return nil
	}
	return r.file.Close()
}
