package experimentpage

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/report/content"
)

// version is one entry of an experiment's version history, with its changes.
type version struct {
	client.Version

	Title   string
	Changes []changeview.Change

	RestoreURL string // set if the next version has edited the definition, and the viewer may undo that
}

func loadVersions(v *web.Visit, e client.Experiment) (out []version, err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	versions, err := v.API.Versions().List(ctx, e.Key)
	names, mayEdit := content.NamesOf(e.Definition), v.MayChange(e.Owner) && e.State != experiment.StateArchived
	for i, entry := range versions {
		if entry.Author == results.AutomaticAuthor {
			entry.Reason = names.Reason(entry.Reason)
		}
		out = append(out, newVersion(entry))
		if mayEdit && i > 0 && slices.ContainsFunc(versions[i-1].Changes, isEdit) {
			out[i].RestoreURL = fmt.Sprintf("%sexperiments/%s/edit?restore=%d", web.Root, url.PathEscape(e.Key), entry.Version)
		}
	}
	return out, err
}

// isEdit reports whether c changes the definition, unlike a state transition.
func isEdit(c experiment.Change) bool {
	return !slices.Contains([]string{"state", "run", "switched_off", "outcome"}, c.Field)
}

func newVersion(v client.Version) version {
	out := version{Version: v, Changes: changeview.NewChanges(v.Changes)}
	switch {
	case numbering.Follows(v.Version, 0) && len(v.Changes) == 0:
		out.Title = "Created"
	case len(v.Changes) == 0:
		out.Title = "Saved without changes"
	default:
		out.Title = summarizeChanges(v.Changes)
	}
	return out
}

// summarizeChanges returns a title for a version with the given changes.
func summarizeChanges(changes []experiment.Change) string {
	var names []string
	for _, c := range changes {
		switch c.Field {
		case "state":
			return display.SentenceCase(stateVerb(changeview.FormatJSONValue(c.To), changeview.FormatJSONValue(c.From)))
		case "switched_off":
			if c.To == nil {
				return "Switched on again"
			}
			return "Switched off"
		case "run":
			return "Started a new run"
		}
		if name := display.FieldName(c.Field); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return "Changed " + strings.Join(names, ", ")
}

// stateVerb returns the past participle for a state transition, such as "started".
func stateVerb(to, from string) string {
	switch {
	case to == string(experiment.StateRunning) && from == string(experiment.StatePaused):
		return "resumed"
	case to == string(experiment.StateRunning):
		return "started"
	}
	return to
}
