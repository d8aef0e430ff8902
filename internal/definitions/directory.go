package definitions

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// Change is what an export does to one file.
type Change struct {
	Action string `json:"action"` // create, update or delete
	Path   string `json:"path"`   // relative to the directory
}

// directory holds the definition files that exist before an export. Its maps use relative paths.
type directory struct {
	path     string
	exported map[string][]byte   // the files of earlier exports
	manual   map[objectID]string // the objects that all other files declare, with their paths
}

// readDirectory reads the files in path that xpd apply would read. The directory need not exist.
func readDirectory(path string) (directory, error) {
	d := directory{path: path, exported: map[string][]byte{}, manual: map[objectID]string{}}
	switch info, err := os.Stat(path); {
	case path == "":
		return d, errors.New("the name of the directory is empty: specify a directory such as definitions/")
	case errors.Is(err, fs.ErrNotExist):
		return d, nil
	case err == nil && !info.IsDir():
		return d, fmt.Errorf("%s is not a directory: xpd export writes one file for each definition", path)
	}
	return d, manifest.WalkFiles(path+string(filepath.Separator), d.readFile) // The separator makes the walk follow a symbolic link.
}

func (d directory) readFile(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	path, err := filepath.Rel(d.path, file)
	if err != nil {
		return err
	}
	// A file with the marker in another place is a user's copy, or belongs to an export into a subdirectory.
	isParent := func(kind string) bool { return filepath.Dir(path) == kind+"s" }
	if bytes.HasPrefix(text, []byte(manifest.ExportMarker)) && slices.ContainsFunc(slices.Collect(maps.Keys(listKeys(manifest.Set{}))), isParent) {
		d.exported[path] = text
		return nil
	}
	set, problems := manifest.Parse(file, text, nil)
	if len(problems) > 0 {
		return fmt.Errorf("%w; no file was changed: fix the file, or export to a directory that has only definitions", problems[0])
	}
	for kind, keys := range listKeys(set) {
		for _, key := range keys {
			d.manual[objectID{kind, key}] = path
		}
	}
	return nil
}

// listKeys returns the keys in set, with an entry for every kind.
func listKeys(set manifest.Set) map[string][]string {
	return map[string][]string{
		kindDomain:     convertAll(set.Domains, func(d experiment.Domain) string { return d.Key }),
		kindSegment:    convertAll(set.Segments, func(g experiment.Segment) string { return g.Key }),
		kindLayer:      convertAll(set.Layers, func(l experiment.Layer) string { return l.Key }),
		kindMetric:     convertAll(set.Metrics, func(m experiment.SharedMetric) string { return m.Key }),
		kindFlag:       convertAll(set.Flags, func(f experiment.FlagDefinition) string { return f.Key }),
		kindExperiment: convertAll(set.Experiments, func(e manifest.Experiment) string { return e.Key }),
	}
}

// planChanges returns the changes that replace the files of earlier exports with files.
func (d directory) planChanges(files map[string][]byte) ([]Change, error) {
	changes := []Change{}
	for _, path := range slices.Sorted(maps.Keys(d.exported)) {
		if files[path] == nil {
			changes = append(changes, Change{"delete", path})
		}
	}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		switch old, exists := d.exported[path]; {
		case !exists:
			if _, err := os.Lstat(filepath.Join(d.path, path)); err == nil {
				return nil, fmt.Errorf("the export would overwrite your own file %s, so no file was changed: rename the file", filepath.Join(d.path, path))
			}
			changes = append(changes, Change{"create", path})
		case !bytes.Equal(old, files[path]):
			changes = append(changes, Change{"update", path})
		}
	}
	return changes, nil
}

func (d directory) applyChanges(changes []Change, files map[string][]byte) error {
	for _, change := range changes {
		var err error
		if path, text := filepath.Join(d.path, change.Path), files[change.Path]; text == nil {
			err = os.Remove(path)
		} else if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil { //nolint:gosec // the files are source code, and have no secrets
			err = atomicfile.ReplaceUnsynced(path, text, 0o644) // A truncated flag could be valid, and select every unit.
		}
		if err != nil {
			return fmt.Errorf("the export is incomplete, so repeat it before you apply the files: %w", err)
		}
	}
	return nil
}
