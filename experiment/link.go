package experiment

import "time"

// Limits of share links.
const (
	MaxLinkLife = 90 * 24 * time.Hour
	MaxLinks    = 50 // per experiment
)

// Link is a share link, which shows the result of one run to anyone who has the secret.
//
//openapi:name ResultLink
type Link struct {
	ID         string    `json:"id"`
	Experiment string    `json:"experiment"`
	Run        int       `json:"run"`
	For        string    `json:"for,omitempty"` // A note about the recipient.
	By         string    `json:"by,omitempty"`  // The creator of the link.
	CreatedAt  time.Time `json:"created_at"`
	ExpiresAt  time.Time `json:"expires_at"`

	Secret string `json:"secret,omitempty"` // Only returned when the link is created.
	Path   string `json:"path,omitempty"`   // The path to open in a browser, on any node. Only returned when the link is created.
}
