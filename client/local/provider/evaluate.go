package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
)

// BooleanEvaluation is for the SDK.
func (p *Provider) BooleanEvaluation(ctx context.Context, flag string, otherwise bool, who openfeature.FlattenedContext) openfeature.BoolResolutionDetail {
	return resolve(ctx, p, flag, otherwise, who)
}

// StringEvaluation is for the SDK.
func (p *Provider) StringEvaluation(ctx context.Context, flag, otherwise string, who openfeature.FlattenedContext) openfeature.StringResolutionDetail {
	return resolve(ctx, p, flag, otherwise, who)
}

// FloatEvaluation is for the SDK. It takes any number.
func (p *Provider) FloatEvaluation(ctx context.Context, flag string, otherwise float64, who openfeature.FlattenedContext) openfeature.FloatResolutionDetail {
	return resolve(ctx, p, flag, otherwise, who)
}

// IntEvaluation is for the SDK. It takes 4.0 too.
func (p *Provider) IntEvaluation(ctx context.Context, flag string, otherwise int64, who openfeature.FlattenedContext) openfeature.IntResolutionDetail {
	return resolve(ctx, p, flag, otherwise, who)
}

// ObjectEvaluation is for the SDK. It returns a value of any type.
func (p *Provider) ObjectEvaluation(ctx context.Context, flag string, otherwise any, who openfeature.FlattenedContext) openfeature.InterfaceResolutionDetail {
	return resolve(ctx, p, flag, otherwise, who)
}

func resolve[T any](ctx context.Context, p *Provider, flag string, otherwise T, who openfeature.FlattenedContext) openfeature.GenericResolutionDetail[T] {
	out := openfeature.GenericResolutionDetail[T]{Value: otherwise}
	e, err := p.evaluate(ctx, flag, who)
	if err != nil {
		out.Reason, out.ResolutionError = openfeature.ErrorReason, errorOf(err)
		return out
	}
	if e.Value != nil {
		value, ok := as[T](e.Value.Any())
		if !ok {
			out.Reason = openfeature.ErrorReason
			out.ResolutionError = openfeature.NewTypeMismatchResolutionError(fmt.Sprintf("%s is %#v, which is no %T", flag, e.Value.Any(), otherwise))
			return out
		}
		out.Value = value
	}
	out.Reason, out.Variant, out.FlagMetadata = openfeature.Reason(e.Reason), e.Variant, metadataOf(e.Metadata)
	return out
}

// as returns v as a T, a number also as the other kind of number if that loses nothing.
func as[T any](v any) (T, bool) {
	if same, ok := v.(T); ok {
		return same, true
	}
	switch n := v.(type) {
	case int64:
		v = float64(n)
	case float64:
		if n == math.Trunc(n) && math.Abs(n) < 1<<63 {
			v = int64(n)
		}
	}
	other, ok := v.(T)
	return other, ok
}

func (p *Provider) evaluate(ctx context.Context, key string, who openfeature.FlattenedContext) (flags.Evaluation, error) {
	l := p.Client()
	if l == nil {
		return flags.Evaluation{}, errNotReady
	}
	person, err := flags.ReadPerson(asSent(who))
	if err != nil {
		return flags.Evaluation{}, err
	}
	definitions := l.Definitions()
	flag, ok := definitions.Flag(key)
	if !ok {
		return flags.Evaluation{}, flags.ErrNoFlag
	}
	found, err := flags.Decide(person, definitions.DomainUnits(), []experiment.Flag{flag}, func(q experiment.Question) (experiment.Answer, error) {
		return ask(ctx, l, definitions, q)
	})
	if err != nil {
		return flags.Evaluation{}, err
	}
	if person.Exposes {
		for u, d := range found.Seen() {
			// If there is no room, the next evaluation makes up for it.
			_ = l.Expose(client.Unit{Type: u.Type, ID: u.ID}, client.Treatment{Experiment: d.Experiment, Reason: d.Reason, Run: d.Run})
		}
	}
	return found.Evaluate(flag), nil
}

func ask(ctx context.Context, l *local.Client, by *experiment.Snapshot, q experiment.Question) (experiment.Answer, error) {
	if len(q.Experiments) == 0 { // a value of domains alone; to a client, none means all
		return by.Answer(q.Unit, nil), nil
	}
	a, err := l.Ask(ctx, client.Question{Unit: client.Unit{Type: q.Unit.Type, ID: q.Unit.ID}, Attributes: q.Attributes, Experiments: q.Experiments})
	out := experiment.Answer{Values: a.Values, Decisions: make([]experiment.Decision, len(a.Treatments))}
	for i, t := range a.Treatments {
		out.Decisions[i] = experiment.Decision{
			Experiment: t.Experiment, Treatment: t.Treatment, Values: t.Values, Reason: t.Reason, Detail: t.Detail, Run: t.Run, Version: t.Version,
		}
	}
	return out, err
}

// asSent returns a context as a node would get it, so that rules see the same in both. What JSON
// cannot say is left out.
func asSent(who map[string]any) map[string]json.RawMessage {
	sent := make(map[string]json.RawMessage, len(who))
	for name, v := range who {
		if text, err := json.Marshal(v); err == nil {
			sent[name] = text
		}
	}
	return sent
}

func metadataOf(m flags.Metadata) openfeature.FlagMetadata {
	out := openfeature.FlagMetadata{}
	for name, text := range map[string]string{"experiment": m.Experiment, "reason": string(m.Reason), "detail": m.Detail, "warning": m.Warning} {
		if text != "" {
			out[name] = text
		}
	}
	if m.Run != 0 {
		out["run"] = m.Run
	}
	if m.Version != 0 {
		out["version"] = strconv.FormatInt(m.Version, 10)
	}
	return out
}

func errorOf(err error) openfeature.ResolutionError {
	if _, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return openfeature.NewInvalidContextResolutionError(err.Error())
	}
	switch {
	case errors.Is(err, errNotReady):
		return openfeature.NewProviderNotReadyResolutionError(err.Error())
	case errors.Is(err, flags.ErrNoTarget):
		return openfeature.NewTargetingKeyMissingResolutionError(err.Error())
	case errors.Is(err, flags.ErrNoFlag):
		return openfeature.NewFlagNotFoundResolutionError(err.Error())
	}
	return openfeature.NewGeneralResolutionError(err.Error())
}
