package definitions

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
)

// ExportFile returns the files of an export as the documents of one YAML file. Comments at the top have the export's notes.
func ExportFile(ctx context.Context, c *client.Client) ([]byte, error) {
	objects, err := fetchObjects(ctx, c)
	if err != nil {
		return nil, err
	}
	files, result, err := encodeSelected(objects, nil, nil)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	writeNotes := func(label string, notes []Note) {
		for _, note := range notes {
			fmt.Fprintf(&text, "# %s: %s: %s\n", label, note.Object, strings.Join(strings.Fields(note.Text), " "))
		}
	}
	writeNotes("skipped", result.Skipped)
	writeNotes("warning", result.Warnings)
	for _, path := range slices.Sorted(maps.Keys(files)) {
		text.WriteString("---\n")
		text.Write(files[path])
	}
	return text.Bytes(), nil
}
