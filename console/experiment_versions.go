package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/report/content"
)

// version is one entry of an experiment's version history, with its changes.
type version struct {
	client.Version

	Title   string
	Changes []change
}

// change is a difference between two versions.
type change struct {
	Field, From, To string
	Effect          label  // which units the change affects
	Why             string // the explanation of Effect
}

func loadVersions(v *visit, key string, names content.Names) (out []version, err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	versions, err := v.api.Versions().List(ctx, key)
	for _, entry := range versions {
		if entry.Author == automaticAuthor {
			entry.Reason = names.Reason(entry.Reason)
		}
		out = append(out, newVersion(entry))
	}
	return out, err
}

func newVersion(v client.Version) version {
	out := version{Version: v, Changes: newChanges(v.Changes)}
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
			return sentenceCase(stateVerb(formatJSONValue(c.To), formatJSONValue(c.From)))
		case "switched_off":
			if c.To == nil {
				return "Switched on again"
			}
			return "Switched off"
		case "run":
			return "Started a new run"
		}
		if name := fieldName(c.Field); !slices.Contains(names, name) {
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

// sentenceCase capitalizes s as sentence does, without a final period.
func sentenceCase(s string) string { return strings.TrimSuffix(sentence(s), ".") }

// fieldName converts the path of an experiment's field to a readable name.
func fieldName(field string) string {
	parts := strings.Split(field, ".")
	switch kind := strings.TrimSuffix(parts[0], "s"); {
	case len(parts) == 3 && kind == "treatment":
		return fieldName(parts[2]) + " of " + parts[1]
	case len(parts) == 3:
		return fieldName(parts[2]) + " of the " + kind + " " + parts[1]
	case len(parts) == 2:
		return kind + " " + parts[1]
	}
	return cmp.Or(map[string]string{
		"eligible": "targeting rule", "slots": "traffic share", "requires": "prerequisites", "aa": "A/A test", "values": "parameters", "second_person": "approval requirement",
		"withhold_shipped": "withholding of shipped treatments", "max_units": "enrollment limit", "planned_units": "planned sample size",
		"follow_up_hours": "follow-up period", "expected_units": "expected sample size", "fixed_horizon": "fixed-horizon test", "emptied": "withdrawal",
		"start": "start date", "end": "end date",
	}[field], strings.ReplaceAll(field, "_", " "))
}

func newChanges(changes []experiment.Change) []change {
	out := make([]change, 0, len(changes))
	for _, c := range changes {
		from, to := formatChange(c)
		out = append(out, change{Field: fieldName(c.Field), From: from, To: to, Effect: effectOf(c.Effect), Why: sentence(c.Why)})
	}
	return out
}

// effectOf returns the label that says which units a change affects.
func effectOf(e experiment.Effect) label {
	switch e {
	case experiment.EffectNothing:
		return label{"nothing", "", "affects no units"}
	case experiment.EffectNewUnits:
		return label{"new", "", "affects only new units"}
	case experiment.EffectBias:
		return label{"bias", "⚠", "biases the results"}
	case experiment.EffectUnits:
		return label{"units", "!", "affects enrolled units"}
	}
	return label{"", "", string(e)}
}
