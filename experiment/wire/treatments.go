package wire

import (
	"math"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// TreatmentsRequest asks for the treatments of a unit.
//
//openapi:closed
type TreatmentsRequest struct {
	Unit Unit `json:"unit"`
	// Other IDs of the same user. Each ID must have a different type.
	Units []Unit `json:"units,omitempty" jsonschema:"maxItems=8"`
	// The input of targeting rules: strings, numbers, booleans and lists of these. Other values are ignored with a warning.
	Attributes map[string]any `json:"attributes,omitempty" jsonschema:"maxProperties=1000"`
	// Preview tokens from POST /v1/experiments/{key}/previews.
	Previews []string `json:"previews,omitempty"`
	// If absent, the response covers every running, paused or shipped experiment for the unit's type.
	Experiments []string `json:"experiments,omitempty" jsonschema:"maxItems=1000"`
	// The feature flags to evaluate, or * for all flags. The response then covers only the experiments that run on these flags,
	// and the named experiments. If flags and experiments are both absent, values includes all flags.
	Flags []string `json:"flags,omitempty" jsonschema:"maxItems=1000"`
}

// BatchRequest holds independent requests for treatments.
type BatchRequest struct {
	Requests []TreatmentsRequest `json:"requests" jsonschema:"minItems=1,maxItems=1000"`
}

// TreatmentsResponse holds the treatments of a unit.
type TreatmentsResponse struct {
	Unit       Unit                        `json:"unit"`
	Units      []Unit                      `json:"units,omitempty"` // The other IDs in the request, which the browser SDK needs in an embedded response.
	Treatments []Decision                  `json:"treatments"`
	Values     map[string]experiment.Value `json:"values,omitempty"` // The merged values of all treatments, flags and domains.
	Flags      []experiment.FlagDecision   `json:"flags,omitempty"`  // The details of the flags that the request names.
	// During an outage, the names of the flags and parameters that values lacks because they are unknown.
	Unavailable []string `json:"unavailable,omitempty"`
	Warnings    []string `json:"warnings,omitempty"` // Possible mistakes in the request.
}

// Decision is the treatment that a unit gets from one experiment, or the reason why the unit gets none.
type Decision struct {
	Experiment string                      `json:"experiment"`
	Treatment  string                      `json:"treatment,omitempty"` // Only set if the reason is assigned, forced or shipped.
	Values     map[string]experiment.Value `json:"values,omitempty" jsonschema:"maxProperties=32"`
	Reason     experiment.Reason           `json:"reason"`
	Detail     string                      `json:"detail,omitempty"`  // The error of a targeting rule that failed.
	Run        int                         `json:"run,omitempty"`     // The run that assigned the treatment.
	Version    int64                       `json:"version,omitempty"` // The version of the definition that supplied the values.

	// Changes whenever any unit is erased. A client that skips repeated exposures must send an exposure again if the run or this
	// number has changed. Only set if the reason is assigned.
	ExposureEpoch int32 `json:"exposure_epoch,omitempty"`
}

// StringOr returns the value with the given name. It returns fallback if the unit has no treatment, or if the value is
// missing or has another type.
func (d Decision) StringOr(name, fallback string) string { return valueOr(d, name, fallback) }

// BoolOr is StringOr for a bool.
func (d Decision) BoolOr(name string, fallback bool) bool { return valueOr(d, name, fallback) }

// IntOr is StringOr for an integer. It also accepts a number such as 4.0.
func (d Decision) IntOr(name string, fallback int64) int64 {
	if f, ok := d.Values[name].Any().(float64); ok && f == math.Trunc(f) && math.Abs(f) < 1<<63 {
		return int64(f)
	}
	return valueOr(d, name, fallback)
}

// FloatOr is StringOr for any number.
func (d Decision) FloatOr(name string, fallback float64) float64 {
	if integer, ok := d.Values[name].Any().(int64); ok {
		return float64(integer)
	}
	return valueOr(d, name, fallback)
}

func valueOr[T any](d Decision, name string, fallback T) T {
	if v, ok := d.Values[name].Any().(T); ok {
		return v
	}
	return fallback
}

// ExposuresRequest reports that a unit saw its treatments.
//
//openapi:closed
type ExposuresRequest struct {
	Unit        Unit     `json:"unit"`
	Experiments []string `json:"experiments" jsonschema:"minItems=1,maxItems=1000"`
	// The default is now. A time up to 5 minutes in the future counts as now. A time before the assignment counts as the
	// time of the assignment. The earliest time wins, except that a browser cannot change a stored time.
	At time.Time `json:"exposed_at,omitzero"`
	// The current time on the client's clock. The node corrects the other times of the request for the clock skew.
	SentAt time.Time `json:"sent_at,omitzero"`
	// The run of the treatment that the unit saw, by experiment. If a new run had started by then, the result is not_assigned.
	Runs map[string]int `json:"runs,omitempty"`
}

// ExposuresResponse has one result for each experiment of the request.
type ExposuresResponse struct {
	Exposures []Exposure `json:"exposures"`
	Warnings  []string   `json:"warnings,omitempty"` // Possible mistakes in the request.
}

// Exposure is the result of reporting one exposure.
type Exposure struct {
	Experiment string                     `json:"experiment"`
	Result     experiment.ExposureOutcome `json:"result"`
	ExposedAt  *time.Time                 `json:"exposed_at,omitempty"` // The time of the first exposure, which reports use.
	// The result is not_assigned, but the exposure is kept. It counts if an edge or an SDK delivers the assignment later.
	Pending bool `json:"pending,omitempty"`
}
