package httpapi

import (
	"reflect"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/route/openapitest"
	"github.com/xpd-platform/xpd/pipeline"
)

// inlinePlace replaces the component SinkPlace, which is missing when package api is served without sinks.
//
//openapi:open
type inlinePlace pipeline.Place

func TestOpenAPI_isCurrent(t *testing.T) {
	t.Parallel()
	var kinds []string
	for _, k := range experiment.MetricKinds() {
		kinds = append(kinds, string(k.Kind))
	}
	openapitest.Check(t, openapitest.Document{
		Table: Table(Options{}), Closed: true, External: []string{"KillSwitchPeriod", "Metric", "Value"},
		Enums:       map[string][]string{"ReportMetric.kind": kinds, "ReportHistoryMetric.kind": kinds},
		Substitutes: map[reflect.Type]reflect.Type{reflect.TypeFor[pipeline.Place](): reflect.TypeFor[inlinePlace]()},
	})
}
