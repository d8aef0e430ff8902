package api

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/access"
)

// ownerCheckedImporter prevents an experiment owner from importing assignments into other owners' experiments. The
// check is needed here because the import routes name the experiment in the body or the query string, not in the path.
type ownerCheckedImporter struct {
	store *pgstore.Store
	guard *access.Guard
}

// ImportAssignments implements httpapi.Importer.
func (o ownerCheckedImporter) ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	if err := o.guard.CheckExperiment(ctx, in.Experiment); err != nil {
		return experiment.ImportResult{}, err
	}
	return o.store.ImportAssignments(ctx, in)
}

// LoadAssignments implements httpapi.Loader.
func (o ownerCheckedImporter) LoadAssignments(ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	if err := o.guard.CheckExperiment(ctx, in.Experiment); err != nil {
		return experiment.ImportResult{}, err
	}
	return o.store.LoadAssignments(ctx, part, in)
}

// ImportEvents implements httpapi.Importer. Events belong to no experiment.
func (o ownerCheckedImporter) ImportEvents(ctx context.Context, events []experiment.Event) (experiment.ImportResult, error) {
	return o.store.ImportEvents(ctx, events)
}

// LoadEvents implements httpapi.Loader.
func (o ownerCheckedImporter) LoadEvents(ctx context.Context, part experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error) {
	return o.store.LoadEvents(ctx, part, events)
}
