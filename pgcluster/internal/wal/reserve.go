package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// placeholder is the content of the history file of a timeline that does not exist. PostgreSQL ignores comments.
const placeholder = "# xpd has reserved this timeline number.\n"

// ReserveTimelines makes a promotion from timeline current choose a number of at least next. PostgreSQL takes the first
// number without a history file, so ReserveTimelines fills the gap with placeholders. They must stay, because a standby
// fetches the history file of every number up to its upstream's timeline.
func (d Dir) ReserveTimelines(current, next pgcluster.Timeline) error {
	for t := current + 1; t < next; t++ {
		path := d.file(fmt.Sprintf("%08X.history", t))
		_, err := d.Owner.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			err = d.Owner.Replace(path, []byte(placeholder))
		}
		if err != nil {
			return fmt.Errorf("reserve timeline %d: %w", t, err)
		}
	}
	return nil
}

// IsPlaceholder reports whether ReserveTimelines wrote the file with the given name.
func (d Dir) IsPlaceholder(name string) bool {
	if !strings.HasSuffix(name, ".history") {
		return false
	}
	content, _ := d.Owner.ReadFile(d.file(name)) // A missing file is no placeholder.
	return string(content) == placeholder
}

// DropUnusedPlaceholders removes the placeholders that no real timeline follows, as after an interrupted promotion. A standby
// would take the last placeholder for the newest timeline, and refuse to start.
func (d Dir) DropUnusedPlaceholders() error {
	entries, err := d.Owner.ReadDir(d.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range slices.Backward(entries) {
		if d.IsPlaceholder(e.Name()) {
			err = errors.Join(err, d.Owner.Remove(d.file(e.Name())))
		} else if strings.HasSuffix(e.Name(), ".history") {
			break
		}
	}
	return err
}

// Install gives a running standby a complete segment. An existing file is overwritten in place, because the server's
// processes may have it open. The WAL in that file is a prefix of content.
func (d Dir) Install(s Segment, content []byte) error {
	f, err := d.Owner.OpenFile(d.file(s.Name()), os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return d.Owner.Replace(d.file(s.Name()), content)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}
