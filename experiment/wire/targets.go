package wire

import (
	"encoding/json"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Domains is a list of domains.
type Domains struct {
	Domains []experiment.Domain `json:"domains"`
}

// Segments is a list of audience segments.
type Segments struct {
	Segments []experiment.Segment `json:"segments"`
}

// SharedMetrics is a list of shared metrics.
type SharedMetrics struct {
	Metrics []experiment.SharedMetric `json:"metrics"`
}

// TargetVersion is one version of a domain, a layer or a segment.
type TargetVersion struct {
	Version int64     `json:"version"`
	At      time.Time `json:"at"`
	// The name and roles of the token that made the change, or the client's address.
	Author string `json:"author,omitempty"`
	Reason string `json:"reason,omitempty"`
	// The differences from the previous version. For the list of a segment, the numbers of added and removed units.
	Changes []experiment.Change `json:"changes,omitempty"`
	// Absent in a list. To revert to this version, send the definition back unchanged.
	Definition json.RawMessage `json:"definition,omitempty" jsonschema:"type=object"`
}

// TargetVersions lists the versions of a domain, a layer or a segment. The newest version is first.
type TargetVersions struct {
	Versions []TargetVersion `json:"versions"`
}

// Tester names the treatment that is forced for a unit.
//
//openapi:closed
type Tester struct {
	Treatment string `json:"treatment"`

	Impact *experiment.Impact `json:"impact,omitempty"` // How the request changes the values of flags. Absent if no value changes.
}

// PreviewRequest describes a new preview token.
//
//openapi:closed
type PreviewRequest struct {
	Treatment string `json:"treatment"`
	// The lifetime of the token in hours. The default is 24.
	Hours int `json:"hours,omitempty" jsonschema:"minimum=0,maximum=2160"`
}

// Preview is a token that forces a treatment for every request that has the token among its previews.
type Preview struct {
	Text    string    `json:"preview"`
	Expires time.Time `json:"expires"`
}
