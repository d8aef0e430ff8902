package experiment_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestPreview(t *testing.T) {
	t.Parallel()
	draft := buttonExperiment(func(e *experiment.Experiment) { e.State, e.Run = experiment.StateDraft, nil })
	other := runningExperiment(2, "price", "price", 0, experiment.SlotCount)
	s := buildSnapshot(t, experiment.Definitions{Experiments: []experiment.Experiment{draft, other}})
	text, err := s.Preview("button", "green", *hours(2))
	if err != nil {
		t.Fatal(err)
	}
	decide := func(preview string, after int) (treatment, warnings string) {
		q, complaints := s.Previewed(experiment.Question{Unit: unit(1), Experiments: []string{"button"}, Previews: []string{preview}}, *hours(after))
		ds, _ := s.Decide(q, experiment.Known{}, *hours(after))
		return ds[0].Treatment, strings.Join(complaints, "; ")
	}
	if got, warnings := decide(text, 1); got != "green" || warnings != "" {
		t.Errorf("a preview gives %q, %q", got, warnings)
	}
	later, err := s.Preview("button", "green", *hours(3))
	if err != nil {
		t.Fatal(err)
	}
	const expiry = 10 // characters
	at := strings.LastIndex(text, ".") + 1
	longer := later[:at+expiry] + text[at+expiry:]
	for name, tt := range map[string]struct {
		preview string
		after   int
		want    string
	}{
		"expired":            {text, 2, "has expired"},
		"altered treatment":  {strings.Replace(text, "green", "control", 1), 1, "was not issued by this cluster"},
		"altered experiment": {strings.Replace(text, "button", "price", 1), 1, "was not issued by this cluster"},
		"extended expiry":    {longer, 1, "was not issued by this cluster"},
		"malformed":          {"button", 1, "is not a valid preview token"},
	} {
		if got, warnings := decide(tt.preview, tt.after); got != "" || !strings.Contains(warnings, tt.want) {
			t.Errorf("%s: gives %q with %q, want nothing and %q", name, got, warnings, tt.want)
		}
	}
	if _, err := s.Preview("button", "gren", *hours(1)); err == nil {
		t.Error("Preview() accepts an unknown treatment")
	}
}
