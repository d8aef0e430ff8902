package forms

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// choicesTimeout limits the wait for a form's suggestions.
const choicesTimeout = 2 * time.Second

// Choices holds the received names and the segments that a form suggests.
type Choices struct {
	received experiment.ReceivedNames
	segments []experiment.Segment
	rejected map[string]builderForm // the invalid input of each rule builder, by the name of its rule's input

	isForFilters bool
}

// ForFilters returns the choices for the filters of metrics, which test the properties of events instead of attributes and segments.
func (c Choices) ForFilters() Choices { return Choices{rejected: c.rejected, isForFilters: true} }

// LoadChoices returns the suggestions for a form. A form works without suggestions, so a failure is only logged.
func LoadChoices(ctx context.Context, v *web.Visit) Choices {
	ctx, cancel := context.WithTimeout(ctx, choicesTimeout)
	defer cancel()
	received, namesErr := v.API.ReceivedNames(ctx)
	segments, segmentsErr := v.API.Targets().Segments(ctx)
	if err := errors.Join(namesErr, segmentsErr); err != nil {
		v.Server.Logger.DebugContext(ctx, "showing a form without suggestions", "error", err)
	}
	return Choices{received: received, segments: segments, rejected: map[string]builderForm{}}
}

// Events returns the event types to suggest.
func (c Choices) Events() []experiment.ReceivedName { return mostRecentNames(c.received.Events) }

// Attributes returns the attributes to suggest.
func (c Choices) Attributes() []experiment.ReceivedName {
	return mostRecentNames(c.received.Attributes)
}

// mostRecentNames returns up to MaxOptions of the most recently seen names, in alphabetical order.
func mostRecentNames(names []experiment.ReceivedName) []experiment.ReceivedName {
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b experiment.ReceivedName) int { return b.LastSeenAt.Compare(a.LastSeenAt) })
	names = names[:min(len(names), MaxOptions)]
	slices.SortFunc(names, func(a, b experiment.ReceivedName) int { return strings.Compare(a.Name, b.Name) })
	return names
}

// AttributeType returns the type of a received attribute, or "" if the type is unknown.
func AttributeType(received experiment.ReceivedNames, name string) experiment.AttributeType {
	for _, a := range received.Attributes {
		if a.Name == name {
			return a.Type
		}
	}
	return ""
}
