package experiment

// The Problem methods in this file tell internal/problem how the HTTP API reports each error.

// sentinelError is an error value with a fixed HTTP problem response. text is the Go error text, and slug is the problem type.
type sentinelError struct{ text, slug, detail, field string }

func newSentinel(text, slug, detail, field string) error {
	return &sentinelError{text, slug, detail, field}
}

func (e *sentinelError) Error() string { return e.text }

// Problem returns the problem type, detail and field of the HTTP response.
func (e *sentinelError) Problem() (slug, detail, field string) { return e.slug, e.detail, e.field }

// Problem returns the problem type, detail and field of the HTTP response.
func (e *InvalidError) Problem() (slug, detail, field string) { return "invalid", e.Reason, e.Field }

// Problem returns the problem type, detail and field of the HTTP response.
func (e *TransitionError) Problem() (slug, detail, field string) {
	return "bad-transition", e.Error(), ""
}

// Problem returns the problem type, detail and field of the HTTP response.
func (e *SlotsError) Problem() (slug, detail, field string) { return "slots-taken", e.Error(), "slots" }

// Problem returns the problem type, detail and field of the HTTP response.
func (e *BiasError) Problem() (slug, detail, field string) {
	// The console matches the last sentence literally, to remove it.
	return "bias", e.Error() + ". To make the change anyway, set accept_bias=1", e.Changes[0].Field
}

// Problem returns the problem type, detail and field of the HTTP response.
func (e *AgreementError) Problem() (slug, detail, field string) { return "second-person", e.Reason, "" }

// Problem returns the problem type, detail and field of the HTTP response.
func (e *LeasedError) Problem() (slug, detail, field string) { return "leased", e.Error(), "" }
