package pgconf

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// autoConf is the file that ALTER SYSTEM writes. It is changed here only while no server runs.
type autoConf struct {
	path  string
	files userfs.Owner
}

func newAutoConf(data string, files userfs.Owner) autoConf {
	return autoConf{filepath.Join(data, "postgresql.auto.conf"), files}
}

// read returns what ALTER SYSTEM has set. A file that cannot be read keeps
// PostgreSQL from starting, too.
func (f autoConf) read() []Assignment {
	text, _ := f.files.ReadFile(f.path)
	var all []Assignment
	for line := range strings.Lines(string(text)) {
		if name, value, ok := parseSetting(line); ok {
			all = append(all, Assignment{name, value})
		}
	}
	return all
}

// reset is ALTER SYSTEM RESET for what drop names, which it returns.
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

// keepCopy leaves the file as it is beside it.
func (f autoConf) keepCopy() error {
	before, err := f.files.ReadFile(f.path)
	if err != nil {
		return err
	}
	return f.files.Replace(f.path+".before-xpd", before)
}
