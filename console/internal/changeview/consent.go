package changeview

import (
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// BiasConsent is the checkbox with which a user accepts that a change of a flag biases running experiments.
type BiasConsent struct {
	IsMissing bool // the user has pressed the save button without the checkbox, so nothing was saved
}

var errNoConsent = errors.New("the user has not accepted the bias")

// RequireConsent wraps call for ApplyIfPreviewed, so that nothing is saved if the dry run has found a bias that the user has not
// accepted. Pass the resulting error to AskForConsent.
func RequireConsent(v *web.Visit, call web.PreviewedCall) web.PreviewedCall {
	return func(ctx context.Context) (any, error) {
		if note := experiment.NoteOf(ctx); !note.DryRun && IsBiasing(*note.Impact) && v.Posted("accept_bias") == "" {
			return nil, errNoConsent
		}
		return call(ctx)
	}
}

// AskForConsent returns the checkbox for the preview of a change, or nil if the change biases no experiment. It also returns err,
// unless err only says that the consent is missing.
func AskForConsent(impact experiment.Impact, err error) (consent *BiasConsent, _ error) {
	if errors.Is(err, errNoConsent) {
		return &BiasConsent{IsMissing: true}, nil
	}
	if IsBiasing(impact) {
		consent = &BiasConsent{}
	}
	return consent, err
}

// IsBiasing reports whether a change of flags biases a running experiment.
func IsBiasing(impact experiment.Impact) bool {
	return slices.ContainsFunc(impact.Flags, func(f experiment.FlagImpact) bool { return len(f.Biases) > 0 })
}
