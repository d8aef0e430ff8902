package pgconf

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// autoConf is postgresql.auto.conf, which ALTER SYSTEM writes. This type changes the file only while the server is
// stopped.
type autoConf struct {
	path  string
	files userfs.Owner
}

func newAutoConf(data string, files userfs.Owner) autoConf {
	return autoConf{filepath.Join(data, "postgresql.auto.conf"), files}
}

// read returns the settings in the file. It ignores read errors, because PostgreSQL would not start with an unreadable
// file either.
func (f autoConf) read() []Assignment {
	text, _ := f.files.ReadFile(f.path)
	var settings []Assignment
	for line := range strings.Lines(string(text)) {
		if name, value, ok := parseSetting(line); ok {
			settings = append(settings, Assignment{name, value})
		}
	}
	return settings
}

// reset removes the settings for which drop returns true, like ALTER SYSTEM RESET, and returns them.
func (f autoConf) reset(drop func(Assignment) bool) ([]Assignment, error) {
	var dropped []Assignment
	var b strings.Builder
	for _, s := range f.read() {
		if drop(s) {
			dropped = append(dropped, s)
		} else {
			fmt.Fprintf(&b, "%s = %s\n", s.Name, quoteSetting(s.Value))
		}
	}
	if len(dropped) == 0 {
		return nil, nil
	}
	return dropped, f.files.Replace(f.path, []byte(b.String()))
}

// backupSuffix ends the name of the copy that backUp saves.
const backupSuffix = ".before-xpd"

// backUp saves a copy of the file in the same directory.
func (f autoConf) backUp() error {
	before, err := f.files.ReadFile(f.path)
	if err != nil {
		return err
	}
	return f.files.Replace(f.path+backupSuffix, before)
}
