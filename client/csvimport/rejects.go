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
	path      string
	header    []string // the input's header
	size      int64    // the bytes written so far, which is the offset of the next record
	file      *os.File // nil until the first reject
	renamedTo string   // the new name of an earlier import's rejects file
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
	r.renamedTo, err = rotateFile(path)
	return r, err
}

// rotateFile renames the file at path by inserting the first unused number before the extension. It returns the new
// name.
func rotateFile(path string) (string, error) {
	extension := filepath.Ext(path)
	for i := 1; ; i++ {
		name := strings.TrimSuffix(path, extension) + "." + strconv.Itoa(i) + extension
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return name, os.Rename(path, name)
		} else if err != nil {
			return "", err
		}
	}
}

// open opens or creates the file, and truncates it to r.size.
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
		return fmt.Errorf("cannot truncate the rejects file %s to the last checkpoint: %w", r.path, err)
	}
	return nil
}

// metadataColumns returns the names of the columns that precede the input's columns. inputIsRejects is true if the
// input is itself a rejects file, whose metadata columns are then replaced.
func metadataColumns(header []string) (metadata []string, inputIsRejects bool) {
	metadata = []string{"line", "reason", "raw"}
	if len(header) > len(metadata) && slices.Equal(header[:len(metadata)], metadata) {
		return metadata, true
	}
	for i, name := range metadata {
		if slices.Contains(header, name) {
			metadata[i] = "rejected " + name
		}
	}
	return metadata, false
}

// add appends a record for each rejected line. The first call creates the file with its header, unless the import was resumed
// with an existing rejects file.
func (r *rejectsFile) add(rejects []reject) error {
	if len(rejects) == 0 {
		return nil
	}
	metadata, inputIsRejects := metadataColumns(r.header)
	skip := 0
	if inputIsRejects {
		skip = len(metadata)
	}
	var text bytes.Buffer
	w := csv.NewWriter(&text)
	if r.file == nil {
		if err := r.open(); err != nil {
			return err
		}
		_ = w.Write(slices.Concat(metadata, r.header[skip:])) // writing to memory cannot fail
	}
	for _, j := range rejects {
		fields := j.Fields
		if len(fields) != len(r.header) {
			fields = make([]string, len(r.header)) // the fields cannot be matched to columns
		}
		line := slices.Concat([]string{strconv.FormatInt(j.Line, 10), j.reason, j.Raw}, fields[skip:])
		if tabular.IsExport(r.header) { // xpd's exports escape formulas, and this file will be read like an export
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
