package web

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
)

// confirmation ties a form's save button to the preview on the same page. The form sends the preview's digest back, so that the
// button cannot store other input, or have another effect, than the preview has shown. The template "previewed" renders it.
type confirmation struct {
	Digest     string // empty if the page has no preview
	IsOutdated bool   // the user has confirmed another preview, so nothing was saved
}

// ConfirmPreview records what the page's preview shows, and reports whether the user has pressed the save button of the same preview.
func (v *Visit) ConfirmPreview(pressedSave bool, shown ...any) bool {
	text, _ := json.Marshal(shown) //nolint:errchkjson,nolintlint // the parts were sent to the API, or received from the API
	v.confirmation.Digest = fmt.Sprintf("%x", sha256.Sum256(text))
	isSame := v.Posted("previewed") == v.confirmation.Digest
	if pressedSave && !isSame {
		v.confirmation.IsOutdated = true
	}
	return pressedSave && isSame
}

// PreviewedCall sends a change to the API. The result shown holds the input and whatever else the preview shows, besides the impact.
type PreviewedCall func(ctx context.Context) (shown any, err error)

// ApplyIfPreviewed makes call as a dry run, and then for real if ConfirmPreview allows that. It adds note to both calls.
func (v *Visit) ApplyIfPreviewed(ctx context.Context, note experiment.Note, pressedSave bool, call PreviewedCall) (applied bool, _ error) {
	if note.DryRun = true; note.Impact == nil {
		note.Impact = new(experiment.Impact)
	}
	shown, err := call(experiment.WithNote(ctx, note))
	if err != nil || !v.ConfirmPreview(pressedSave, shown, note.Impact) {
		return false, err
	}
	note.DryRun = false
	_, err = call(experiment.WithNote(ctx, note))
	return err == nil, err
}

// Confirmation returns the state of the page's preview.
func (f frame) Confirmation() confirmation { return f.visit.confirmation }
