package eventsql

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// unitTypesSQL counts the events of the types $2 between the times $3 and $4 by the type of their unit, in a sample of about 500 pages. It also
// selects the unit type of the run $1, if that run exists. Erased units have no type.
func unitTypesSQL() string {
	return `
SELECT event, u.type AS unit_type, count(*) AS events, coalesce(
	(SELECT l.unit_type FROM run r JOIN experiment e ON e.id = r.experiment_id JOIN layer l ON l.id = e.layer_id WHERE r.id = $1), '') AS expected
FROM (
	SELECT type AS event, unit_key, row_number() OVER (PARTITION BY type ORDER BY md5(id::text)) AS no
	FROM event ` + PageSampleSQL(500) + `
	WHERE type = ANY ($2) AND occurred_at BETWEEN $3 AND $4
) sample
CROSS JOIN LATERAL (SELECT key, type FROM unit WHERE key = sample.unit_key OFFSET 0) u
WHERE no <= 200
GROUP BY 1, 2
ORDER BY 1, 3 DESC, 2`
}

type unitTypeCount struct {
	Event, UnitType, Expected string
	Events                    int64
}

func (s Scope) countUnitTypes(ctx context.Context, eventTypes []string, from, to time.Time) ([]unitTypeCount, error) {
	return collect[unitTypeCount](ctx, s.postgresQuery(s.Run, eventTypes, from, to), "find the unit types of the events", unitTypesSQL())
}

// ListUnitTypes returns the unit types that a sample of one type's events names, in alphabetical order.
func (s Scope) ListUnitTypes(ctx context.Context, eventType string, from, to time.Time) (unitTypes []string, err error) {
	counts, err := s.countUnitTypes(ctx, []string{eventType}, from, to)
	for _, c := range counts {
		unitTypes = append(unitTypes, c.UnitType)
	}
	slices.Sort(unitTypes)
	return unitTypes, err
}

// listEventTypes returns the event types that e's metrics read, in alphabetical order.
func listEventTypes(e experiment.Experiment) (types []string) {
	for _, m := range analysis.MetricsOf(e) {
		types = append(types, analysis.EventTypesOf(m)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(types)))
}

// FindOtherUnitTypes returns the event types of e's metrics whose events since a time mostly name another unit type than e. An application that
// sends each event for a user and for a company has equally many of both, so the other type must have more than twice as many events.
func (s Scope) FindOtherUnitTypes(ctx context.Context, e experiment.Experiment, since time.Time) (found []content.OtherUnitType, err error) {
	types := listEventTypes(e)
	counts, err := s.countUnitTypes(ctx, types, since, s.Horizon)
	for _, eventType := range types {
		var own, all int64
		var most unitTypeCount
		for _, c := range counts {
			if c.Event != eventType {
				continue
			}
			if all += c.Events; c.UnitType == c.Expected {
				own = c.Events
			} else if c.Events > most.Events {
				most = c
			}
		}
		const minEvents = 10 // in a sample with events of both types
		if most.Events > 2*own && (own == 0 || all >= minEvents) {
			found = append(found, content.OtherUnitType{Event: eventType, UnitType: most.UnitType, Expected: most.Expected, Share: float64(most.Events) / float64(all)})
		}
	}
	return found, err
}
