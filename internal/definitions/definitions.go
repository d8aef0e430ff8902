// Package definitions implements xpd export. It writes a cluster's definitions to a directory, one file for each object, in the
// format that client/manifest reads. The files depend only on the definitions, and not on the cluster's state or history.
package definitions

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Options configure an export.
type Options struct {
	Dir     string
	Include []string // the keys of the flags and experiments to export regardless of their state
	DryRun  bool
}

// Result describes an export.
type Result struct {
	Exported int      `json:"exported"` // the number of objects, including those whose files were up to date
	Changes  []Change `json:"changes"`
	Skipped  []Note   `json:"skipped"`  // the objects that were not exported
	Warnings []Note   `json:"warnings"` // how exported objects may behave differently on another cluster
}

// Note is a message about one object.
type Note struct {
	Object string `json:"object"` // the kind and the key, such as "flag new_search"
	Text   string `json:"text"`
}

// Export makes a directory match the cluster's definitions. It changes no file until it has encoded all objects.
func Export(ctx context.Context, c *client.Client, o Options) (Result, error) {
	dir, err := readDirectory(o.Dir)
	if err != nil {
		return Result{}, err
	}
	objects, err := fetchObjects(ctx, c)
	if err != nil {
		return Result{}, err
	}
	if len(objects) == 0 { // An export from the wrong cluster would delete every file.
		return Result{}, errors.New("the cluster has no definitions, so no file was changed: check --server")
	}
	files, result, err := encodeSelected(objects, o.Include, dir.manual)
	if err != nil {
		return Result{}, err
	}
	if result.Changes, err = dir.planChanges(files); err != nil || o.DryRun {
		return result, err
	}
	return result, dir.applyChanges(result.Changes, files)
}

// encodeSelected returns the files of the objects that selectObjects does not skip, and the notes about all objects.
func encodeSelected(objects []*object, include []string, manual map[objectID]string) (map[string][]byte, Result, error) {
	if err := selectObjects(objects, include, manual); err != nil {
		return nil, Result{}, err
	}
	result := Result{Skipped: []Note{}, Warnings: []Note{}}
	for _, object := range objects {
		if object.skip != "" {
			result.Skipped = append(result.Skipped, Note{object.String(), object.skip})
			continue
		}
		for _, text := range object.warnings {
			result.Warnings = append(result.Warnings, Note{object.String(), text})
		}
	}
	files, err := encodeFiles(objects)
	result.Exported = len(files)
	return files, result, err
}

// fetchObjects reads all definitions. It reads each kind before the kinds that it refers to, so an object that is created during
// the export does not lack its layer or its segments.
func fetchObjects(ctx context.Context, c *client.Client) ([]*object, error) {
	experiments, err := c.Experiments(ctx, "")
	if err != nil {
		return nil, err
	}
	flags, err := c.Flags().List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return nil, err
	}
	metrics, err := c.SharedMetrics().List(ctx)
	if err != nil {
		return nil, err
	}
	layers, err := c.Layers(ctx)
	if err != nil {
		return nil, err
	}
	segments, err := c.Targets().Segments(ctx)
	if err != nil {
		return nil, err
	}
	domains, err := c.Targets().Domains(ctx)
	if err != nil {
		return nil, err
	}
	states := map[string]experiment.State{}
	for _, e := range experiments {
		states[e.Key] = e.State
	}
	return slices.Concat(
		convertAll(domains, convertDomain), convertAll(segments, convertSegment), convertAll(layers, convertLayer), convertAll(metrics, convertMetric),
		convertAll(flags.Flags, func(f experiment.FlagStatus) *object { return convertFlag(f, states) }),
		convertAll(experiments, func(e client.Experiment) *object { return convertExperiment(e, metrics) }),
	), nil
}

func convertAll[T, U any](items []T, convert func(T) U) []U {
	converted := make([]U, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

// selectObjects finalizes the field skip of each object. An object that needs a skipped object is skipped too, so that an empty
// cluster accepts the directory. manual has the path of each object that a user's own file declares.
func selectObjects(objects []*object, include []string, manual map[objectID]string) error {
	included := map[objectID]bool{}
	for _, key := range include {
		i := slices.IndexFunc(objects, func(o *object) bool { return o.key == key && (o.kind == kindFlag || o.kind == kindExperiment) })
		if i < 0 {
			return fmt.Errorf("--include: the cluster has no flag or experiment %q", key)
		}
		included[objects[i].objectID] = true
	}
	missing := map[objectID]bool{}
	for _, o := range objects {
		switch {
		case manual[o.objectID] != "":
			o.skip = "is declared in your own file " + manual[o.objectID]
		case o.skip != "" && included[o.objectID]:
			o.skip, o.warnings = "", append(o.warnings, o.skip)
		case o.skip != "":
			missing[o.objectID] = true
		}
	}
	for before := 0; before != len(missing); {
		before = len(missing)
		for _, o := range objects {
			if i := slices.IndexFunc(o.needs, func(id objectID) bool { return missing[id] }); i >= 0 && o.skip == "" && !included[o.objectID] {
				o.skip, missing[o.objectID] = fmt.Sprintf("needs the skipped %s", o.needs[i]), true
			}
		}
	}
	return nil
}
