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

// reject is a rejected line with the reason.
type reject struct {
	tabular.Row

	reason string
}

// rejectsFile is a CSV file of rejected lines. It is created on the first rejection. Each record has the line number,
// the reason and the raw line, followed by the input's columns, so that the file can be corrected and imported itself.
type rejectsFile struct {
	path   string
	header []string // the input's header
	size   int64
	file   *os.File // nil until the first reject
	older  string   // the new name of an earlier import's rejects file
}

// openRejects prepares the rejects file. When an import resumes, the file is truncated to size, because the rest
// belongs to a batch that will be sent again. If size is 0, an existing file is from another import and is renamed.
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
	r.older, err = rotateFile(path)
	return r, err
}

// rotateFile renames the file at path by inserting the first unused number before the extension. It returns the new
// name.
func rotateFile(path string) (string, error) {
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

// metadataColumns returns the names of the columns that precede the input's columns. inputHas is true if the input is
// itself a rejects file, whose metadata columns are then replaced.
func metadataColumns(header []string) (own []string, inputHas bool) {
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
	own, inputHas := metadataColumns(r.header)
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
		_ = w.Write(slices.Concat(own, r.header[skip:])) // writing to memory cannot fail
	}
	for _, j := range rejects {
		fields := j.Fields
		if len(fields) != len(r.header) {
			fields = make([]string, len(r.header)) // the fields cannot be matched to columns
		}
		line := slices.Concat([]string{strconv.FormatInt(j.Line, 10), j.reason, j.Raw}, fields[skip:])
		if tabular.IsExport(r.header) { // this file will be read as an export too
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
