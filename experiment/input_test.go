package experiment_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestDefinitionInput_choosesControl(t *testing.T) {
	t.Parallel()
	marked := []experiment.TreatmentInput{{Treatment: experiment.Treatment{Key: "a"}}, {Treatment: experiment.Treatment{Key: "b", Control: true}}}
	for treatments, want := range map[string]string{
		`[{"key":"a"},{"key":"b"}]`:                                 "a",
		`[{"key":"a"},{"key":"control"}]`:                           "control",
		`[{"key":"control"},{"key":"b","control":true}]`:            "b",
		`[{"key":"a","control":false},{"key":"b"}]`:                 "b",
		`[{"key":"a"},{"key":"control","control":false}]`:           "a",
		`[{"key":"a","control":false},{"key":"b","control":false}]`: "refused",
		string(testkit.Must(json.Marshal(marked))(t)):               "b",
	} {
		var in experiment.DefinitionInput
		testkit.NoError(t, json.Unmarshal([]byte(`{"key":"test","treatments":`+treatments+`}`), &in))
		got := "refused"
		if d, err := in.Parse(); err == nil {
			got = d.Treatments[slices.IndexFunc(d.Treatments, func(t experiment.Treatment) bool { return t.Control })].Key
		}
		if got != want {
			t.Errorf("%s: the control is %q, want %q", treatments, got, want)
		}
	}
}
