package experiment

// AgreementError is a change that a second person must agree to first, or an agreement that cannot be given.
type AgreementError struct{ Reason string }

func (e *AgreementError) Error() string { return e.Reason }
