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

// BooleanEvaluation implements openfeature.FeatureProvider.
func (p *Provider) BooleanEvaluation(ctx context.Context, flag string, defaultValue bool, evalCtx openfeature.FlattenedContext) openfeature.BoolResolutionDetail {
	return resolve(ctx, p, flag, defaultValue, evalCtx)
}

// StringEvaluation implements openfeature.FeatureProvider.
func (p *Provider) StringEvaluation(ctx context.Context, flag, defaultValue string, evalCtx openfeature.FlattenedContext) openfeature.StringResolutionDetail {
	return resolve(ctx, p, flag, defaultValue, evalCtx)
}

// FloatEvaluation implements openfeature.FeatureProvider. It also accepts integer values.
func (p *Provider) FloatEvaluation(ctx context.Context, flag string, defaultValue float64, evalCtx openfeature.FlattenedContext) openfeature.FloatResolutionDetail {
	return resolve(ctx, p, flag, defaultValue, evalCtx)
}

// IntEvaluation implements openfeature.FeatureProvider. It also accepts whole floats, such as 4.0.
func (p *Provider) IntEvaluation(ctx context.Context, flag string, defaultValue int64, evalCtx openfeature.FlattenedContext) openfeature.IntResolutionDetail {
	return resolve(ctx, p, flag, defaultValue, evalCtx)
}

// ObjectEvaluation implements openfeature.FeatureProvider. It returns a value of any type. A JSON value is a new
// map[string]any or []any, in which a number is a float64, or a json.Number if a float64 would lose digits.
func (p *Provider) ObjectEvaluation(ctx context.Context, flag string, defaultValue any, evalCtx openfeature.FlattenedContext) openfeature.InterfaceResolutionDetail {
	return resolve(ctx, p, flag, defaultValue, evalCtx)
}

// resolve evaluates a flag and converts its value to T. It returns defaultValue after an error, or if the flag has no value.
// A value of another type than T records no exposure, because the user does not get that value.
func resolve[T any](ctx context.Context, p *Provider, flag string, defaultValue T, evalCtx openfeature.FlattenedContext) openfeature.GenericResolutionDetail[T] {
	out := openfeature.GenericResolutionDetail[T]{Value: defaultValue}
	e, expose, err := p.evaluate(ctx, flag, evalCtx)
	if err != nil {
		out.Reason, out.ResolutionError = openfeature.ErrorReason, toResolutionError(err)
		return out
	}
	if e.Value != nil {
		value, ok := convertTo[T](decodeValue(*e.Value))
		if !ok {
			out.Reason = openfeature.ErrorReason
			out.ResolutionError = openfeature.NewTypeMismatchResolutionError(fmt.Sprintf("flag %s has the value %s, which is not of type %T", flag, e.Value.Abbreviate(), defaultValue))
			return out
		}
		out.Value = value
	}
	expose()
	out.Reason, out.Variant, out.FlagMetadata = openfeature.Reason(e.Reason), e.Variant, metadataOf(e.Metadata)
	return out
}

// decodeValue returns the content of v in the types that OpenFeature uses.
func decodeValue(v experiment.Value) any {
	var decoded any
	if j, ok := v.Any().(experiment.JSON); ok && j.Decode(&decoded) == nil {
		return convertNumbers(decoded)
	}
	return v.Any()
}

// convertNumbers replaces each json.Number within v by a float64 that has the same digits, if there is one.
func convertNumbers(v any) any {
	switch x := v.(type) {
	case map[string]any:
		for name, member := range x {
			x[name] = convertNumbers(member)
		}
	case []any:
		for i, element := range x {
			x[i] = convertNumbers(element)
		}
	case json.Number:
		if f, err := x.Float64(); err == nil && strconv.FormatFloat(f, 'f', -1, 64) == x.String() {
			return f
		}
	}
	return v
}

// convertTo returns v as a T. It converts an integer to a float, and a whole float to an integer.
func convertTo[T any](v any) (T, bool) {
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

// evaluate evaluates the flag with the given key. The function expose queues the exposures, unless evalCtx disables them.
func (p *Provider) evaluate(ctx context.Context, key string, evalCtx openfeature.FlattenedContext) (_ flags.Evaluation, expose func(), _ error) {
	l := p.Client()
	if l == nil {
		return flags.Evaluation{}, nil, errNotReady
	}
	// ReadPerson parses the evaluation context into the user's IDs and attributes.
	user, err := flags.ReadPerson(encodeAttributes(evalCtx))
	if err != nil {
		return flags.Evaluation{}, nil, err
	}
	definitions := l.Definitions()
	flag, ok := definitions.Flag(key)
	if !ok {
		return flags.Evaluation{}, nil, flags.ErrNoFlag
	}
	found, err := flags.Decide(user, definitions.DomainUnits(), []experiment.Flag{flag}, func(q experiment.Question) (experiment.Answer, error) {
		return requestTreatments(ctx, l, definitions, q)
	})
	if err != nil {
		return flags.Evaluation{}, nil, err
	}
	result := found.Evaluate(flag)
	return result, func() {
		if !user.Exposes || result.IsUnknown() {
			return
		}
		for u, d := range found.Seen() { // Seen yields the decisions that count as exposures.
			seen := client.Treatment{Experiment: d.Experiment, Reason: d.Reason, Run: d.Run, ExposureEpoch: d.ExposureEpoch}
			p.reportDropped(ctx, "exposure", l.Expose(client.Unit{Type: u.Type, ID: u.ID}, seen))
		}
	}, nil
}

func requestTreatments(ctx context.Context, l *local.Client, definitions *experiment.Snapshot, q experiment.Question) (experiment.Answer, error) {
	if len(q.Experiments)+len(q.Flags) == 0 { // only domain defaults apply; an empty list would request all experiments
		return definitions.Answer(q.Unit, nil), nil
	}
	a, err := l.Ask(ctx, client.Question{Unit: client.Unit(q.Unit), Attributes: q.Attributes, Experiments: q.Experiments, Flags: q.Flags})
	if errors.Is(err, local.ErrEvaluatedWithoutNode) {
		err = nil // the unit's cached treatments and the flag's rules are better than the application's default
	}
	out := experiment.Answer{Values: a.Values, Flags: a.Flags, Unavailable: a.Unavailable, Decisions: make([]experiment.Decision, len(a.Treatments))}
	for i, t := range a.Treatments {
		out.Decisions[i] = experiment.Decision{
			Experiment: t.Experiment, Treatment: t.Treatment, Values: t.Values, Reason: t.Reason, Detail: t.Detail, Run: t.Run, Version: t.Version,
			ExposureEpoch: t.ExposureEpoch,
		}
	}
	return out, err
}

// encodeAttributes encodes an evaluation context as a node would receive it, so that targeting rules see the same
// values locally and remotely. Values that JSON cannot represent are dropped.
func encodeAttributes(evalCtx map[string]any) map[string]json.RawMessage {
	encoded := make(map[string]json.RawMessage, len(evalCtx))
	for name, v := range evalCtx {
		if text, err := json.Marshal(v); err == nil {
			encoded[name] = text
		}
	}
	return encoded
}

func metadataOf(m flags.Metadata) openfeature.FlagMetadata {
	out := openfeature.FlagMetadata{}
	for name, text := range map[string]string{"experiment": m.Experiment, "reason": string(m.Reason), "detail": m.Detail, "warning": m.Warning} {
		if text != "" {
			out[name] = text
		}
	}
	if m.Source != "" {
		out["source"] = string(m.Source)
	}
	if m.Rule != 0 {
		out["rule"] = m.Rule
	}
	if m.Run != 0 {
		out["run"] = m.Run
	}
	if m.Version != 0 {
		out["version"] = strconv.FormatInt(m.Version, 10)
	}
	return out
}

func toResolutionError(err error) openfeature.ResolutionError {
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
