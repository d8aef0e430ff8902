package experiment

import "time"

// Bounds of links to a result.
const (
	MaxLinkLife = 90 * 24 * time.Hour
	MaxLinks    = 50 // of one experiment
)

// Link shows the result of one run to whoever has its secret.
type Link struct {
	ID         string    `json:"id"`
	Experiment string    `json:"experiment"`
	Run        int       `json:"run"`
	For        string    `json:"for,omitempty"` // whom it was given to
	By         string    `json:"by,omitempty"`
	CreatedAt  time.Time `json:"created_at"`
	ExpiresAt  time.Time `json:"expires_at"`

	// Secret is there when the link is made, and never again. Path is what a browser asks a node for.
	Secret string `json:"secret,omitempty"`
	Path   string `json:"path,omitempty"`
}
