package eventsql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// typesSQL selects the event types among up to a million events, which is all events in most installations, plus the
// types that the planner statistics list as common. Types in parentheses mark voided events, and are omitted. The second column
// is true if all events were read.
const typesSQL = `
WITH million AS MATERIALIZED (SELECT type FROM event WHERE type NOT LIKE '(%' LIMIT 1000000)
SELECT ARRAY(
	SELECT type FROM million
	UNION
	SELECT type
	FROM pg_stats, unnest(most_common_vals::text::text[]) AS common (type)
	WHERE schemaname = current_schema() AND tablename = 'event' AND attname = 'type' AND type NOT LIKE '(%'
), (SELECT count(*) < 1000000 FROM million)`

// NeverReceived implements analysis.Source.
func (v View) NeverReceived(ctx context.Context, m experiment.Metric) (string, error) {
	return v.MissingType(ctx, analysis.EventTypesOf(m)...)
}

// MissingType returns an explanation for the first of the types that was never received, and otherwise "". Without the explanation, a
// wrong event type would look like a treatment on which nobody converts. Callers use it when no exposed unit has such
// an event.
func (v View) MissingType(ctx context.Context, wanted ...string) (string, error) {
	types, readAllEvents, err := v.listTypes(ctx)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(wanted, func(eventType string) bool { return !slices.Contains(types, eventType) })
	if i < 0 {
		return "", nil
	}
	eventType := wanted[i]
	text := fmt.Sprintf("no event %q was ever received", eventType)
	if !readAllEvents {
		text = fmt.Sprintf("no exposed unit had an event %q, and a sample of a million events contains no event of that type", eventType)
	}
	if len(types) == 0 {
		return text + "; the database has no events of any type", nil
	}
	slices.SortFunc(types, func(a, b string) int {
		return cmp.Or(cmp.Compare(editDistance(eventType, a), editDistance(eventType, b)), cmp.Compare(a, b))
	})
	const shown = 5
	if len(types) > shown {
		return text + "; the most similar event types are " + strings.Join(types[:shown], ", "), nil
	}
	return text + "; the known event types are " + strings.Join(types, ", "), nil
}

func (v View) listTypes(ctx context.Context) (types []string, readAllEvents bool, err error) {
	if v.duck == nil {
		if err := v.Tx.QueryRow(ctx, typesSQL).Scan(&types, &readAllEvents); err != nil {
			return nil, false, fmt.Errorf("list the event types: %w", err)
		}
		return types, readAllEvents, nil
	}
	types, err = Scope{View: v}.listAllTypes(ctx)
	return types, true, err
}

// editDistance returns the Levenshtein distance between a and b (Levenshtein 1966).
func editDistance(a, b string) int {
	row := make([]int, len(b)+1) // distances from the processed prefix of a to each prefix of b
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal = row[j+1]
			row[j+1] = min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
