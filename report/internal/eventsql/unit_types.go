package eventsql

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// unitTypesSQL counts the events of the types $2 between the times $3 and $4 by the type of their unit, in a sample of about 500 pages. An ID
// that was merged with a unit of the type of the run $1 has that type. Erased units have no type.
const unitTypesSQL = `
SELECT event, CASE WHEN EXISTS (
		SELECT FROM alias own JOIN alias other USING (person) JOIN unit merged ON merged.key = other.unit_key WHERE own.unit_key = u.key AND merged.type = expected
	) THEN expected ELSE u.type END AS unit_type, expected, count(*) AS events
FROM (
	SELECT type AS event, unit_key, row_number() OVER (PARTITION BY type ORDER BY md5(id::text)) AS no
	FROM event TABLESAMPLE SYSTEM (least(100, 100.0 * 500 * 8192 / greatest(1, ` + eventBytesSQL + `))) REPEATABLE (1)
	WHERE type = ANY ($2) AND occurred_at BETWEEN $3 AND $4
) sample
CROSS JOIN LATERAL (SELECT key, type FROM unit WHERE key = sample.unit_key OFFSET 0) u
CROSS JOIN (SELECT l.unit_type FROM run r JOIN experiment e ON e.id = r.experiment_id JOIN layer l ON l.id = e.layer_id WHERE r.id = $1) layer (expected)
WHERE no <= 200
GROUP BY 1, 2, 3
ORDER BY 1, 4 DESC, 2`

// FindOtherUnitTypes returns the event types of e's metrics whose events since a time mostly name another unit type than e. An application that
// sends each event for a user and for a company has equally many of both, so the other type must have more than twice as many events.
func (s Scope) FindOtherUnitTypes(ctx context.Context, e experiment.Experiment, since time.Time) (found []content.OtherUnitType, err error) {
	var types []string
	for _, m := range analysis.MetricsOf(e) {
		if types = append(types, m.Event, m.Per); m.Steps != nil {
			types = append(types, *m.Steps...)
		}
	}
	type count struct {
		Event, UnitType, Expected string
		Events                    int64
	}
	counts, err := collect[count](ctx, s.postgresQuery(s.Run, types, since, s.Horizon), "find the unit types of the events", unitTypesSQL)
	for _, eventType := range slices.Compact(slices.Sorted(slices.Values(types))) {
		var own, all int64
		var most count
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
