package httpapi_test

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/httpapi"
)

// Every field that is answered is in the document, and nothing else is.
func TestOpenAPI_namesEveryField(t *testing.T) {
	t.Parallel()
	for _, part := range []struct {
		doc     json.RawMessage
		answers map[string]any
	}{
		{httpapi.OpenAPI(), map[string]any{
			"NodeFacts": tuning.Facts{}, "HostFacts": tuning.Host{}, "DiskFacts": tuning.Disk{}, "PostgresSetting": tuning.Setting{},
		}},
		{httpapi.StatisticsOpenAPI(), statistics()},
	} {
		compare(t, part.doc, part.answers)
	}
}

func compare(t *testing.T, text json.RawMessage, answers map[string]any) {
	t.Helper()
	var doc struct {
		Components struct {
			Schemas map[string]struct {
				Properties map[string]any `json:"properties"`
			} `json:"schemas"`
		} `json:"components"`
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	if len(answers) != len(doc.Components.Schemas) {
		t.Errorf("%d types are answered, %d are documented", len(answers), len(doc.Components.Schemas))
	}
	for name, v := range answers {
		var fields []string
		for f := range reflect.TypeOf(v).Fields() {
			field, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			fields = append(fields, field)
		}
		slices.Sort(fields)
		if diff := cmp.Diff(slices.Sorted(maps.Keys(doc.Components.Schemas[name].Properties)), fields); diff != "" {
			t.Errorf("%s (-documented +answered):\n%s", name, diff)
		}
	}
}

func statistics() map[string]any {
	return map[string]any{
		"NodeStatistics":       checks.Facts{},
		"HostCounters":         checks.Host{},
		"ServerStatistics":     checks.Server{},
		"StatisticsChosen":     checks.Chosen{},
		"StatisticsWriter":     checks.Writer{},
		"StatisticsWAL":        checks.WAL{},
		"StatisticsArchive":    checks.Archive{},
		"StatisticsCache":      checks.Cache{},
		"StatisticsSession":    checks.Session{},
		"StatisticsWait":       checks.Wait{},
		"StatisticsPrepared":   checks.Prepared{},
		"StatisticsSlot":       checks.Slot{},
		"StatisticsReceiver":   checks.Receiver{},
		"StatisticsConnection": checks.Connection{},
		"DatabaseStatistics":   checks.Database{},
		"TableStatistics":      checks.Table{},
		"IndexStatistics":      checks.Index{},
		"StatisticsKey":        checks.Key{},
		"StatisticsCounter":    checks.Counter{},
		"StatisticsFilled":     checks.Filled{},
		"StatisticsExtension":  checks.Extension{},
		"StatisticsStatement":  checks.Statement{},
		"StatisticsUnread":     checks.Unread{},
	}
}
