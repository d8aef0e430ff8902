package definitions

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// encodeFiles returns the files of the objects that are not skipped, by relative path.
func encodeFiles(objects []*object) (map[string][]byte, error) {
	spellings := map[string]int{}
	for _, o := range objects {
		spellings[strings.ToLower(o.String())]++
	}
	files := map[string][]byte{}
	for _, o := range objects {
		if o.skip != "" {
			continue
		}
		name := o.key
		if spellings[strings.ToLower(o.String())] > 1 && name != strings.ToLower(name) { // The file systems of macOS and Windows ignore case.
			name += fmt.Sprintf("+%08x", crc32.ChecksumIEEE([]byte(name)))
		}
		path := filepath.Join(o.kind+"s", name+".yaml")
		text, err := encodeObject(o)
		if err != nil {
			return nil, fmt.Errorf("encode the %s: %w", o, err)
		}
		if _, problems := manifest.Parse(path, text, nil); len(problems) > 0 { // This also ensures that the key is a plain file name.
			return nil, fmt.Errorf("xpd apply would refuse the %s, so no file was changed: %w", o, problems[0])
		}
		files[path] = text
	}
	return files, nil
}

// encodeObject returns the file of o. It removes the fields that belong to one cluster, so any new field is exported by default.
func encodeObject(o *object) ([]byte, error) {
	file, err := yamlfile.ToNode(map[string][]any{o.kind + "s": {o.definition}})
	if err != nil {
		return nil, err
	}
	definition := file.Content[1].Content[0]
	removeFields(definition, "version", "created_at", "updated_at", "listed")
	if metrics := yamlfile.Child(definition, "metrics"); metrics != nil {
		for _, m := range metrics.Content {
			if yamlfile.Child(m, "shared") != nil {
				removeFields(m, "kind", "event") // These fields are empty in a reference to a shared metric.
			}
		}
	}
	text := bytes.NewBufferString(manifest.ExportMarker + " Remove this line to maintain the file by hand.\n")
	err = yamlfile.Write(text, file)
	return text.Bytes(), err
}

func removeFields(mapping *yaml.Node, names ...string) {
	var kept []*yaml.Node
	for name, value := range yamlfile.Fields(mapping) {
		if !slices.Contains(names, name.Value) {
			kept = append(kept, name, value)
		}
	}
	mapping.Content = kept
}
