package ofrep_test

import (
	"testing"

	provider "github.com/open-feature/go-sdk-contrib/providers/ofrep"
	"github.com/open-feature/go-sdk/openfeature"
)

// newSDKClient returns an OpenFeature client that uses the standard OFREP provider, as an application would.
func newSDKClient(t *testing.T, url string, token string) *openfeature.Client {
	t.Helper()
	if err := openfeature.SetNamedProviderAndWait(t.Name(), provider.NewProvider(url, provider.WithBearerToken(token))); err != nil {
		t.Fatal(err)
	}
	return openfeature.NewClient(t.Name())
}

// evaluation is the part of a flag evaluation that an application sees.
type evaluation struct {
	value   any
	reason  openfeature.Reason
	variant string
	code    openfeature.ErrorCode
}

func toEvaluation[T any](d openfeature.GenericEvaluationDetails[T], _ error) evaluation {
	return evaluation{d.Value, d.Reason, d.Variant, d.ErrorCode}
}

func TestSDK(t *testing.T) {
	t.Parallel()
	s, ctx := serve(t), t.Context()
	c, who := newSDKClient(t, s.url, s.token), openfeature.NewEvaluationContext("ann", map[string]any{"cart": map[string]any{"items": 3}})
	for _, tt := range []struct {
		name      string
		got, want evaluation
	}{
		{"a string", toEvaluation(c.StringValueDetails(ctx, "checkout.colour", "red", who)), evaluation{"green", "SPLIT", "on", ""}},
		{"an experiment", toEvaluation(c.StringValueDetails(ctx, "button", "none", who)), evaluation{"on", "SPLIT", "on", ""}},
		{"a boolean", toEvaluation(c.BooleanValueDetails(ctx, "fast", false, who)), evaluation{true, "SPLIT", "on", ""}},
		{"an integer", toEvaluation(c.IntValueDetails(ctx, "checkout.columns", 1, who)), evaluation{int64(4), "SPLIT", "on", ""}},
		{"a float", toEvaluation(c.FloatValueDetails(ctx, "share", 0.1, who)), evaluation{0.5, "SPLIT", "on", ""}},
		{"a float without a fraction", toEvaluation(c.FloatValueDetails(ctx, "whole", 0.1, who)), evaluation{2.0, "SPLIT", "on", ""}},
		{"an integer as a float", toEvaluation(c.FloatValueDetails(ctx, "checkout.columns", 0.1, who)), evaluation{4.0, "SPLIT", "on", ""}},
		{"an object", toEvaluation(c.ObjectValueDetails(ctx, "checkout.colour", nil, who)), evaluation{"green", "SPLIT", "on", ""}},
		{"a domain's value", toEvaluation(c.StringValueDetails(ctx, "banner", "", who)), evaluation{"hello", "STATIC", "domain", ""}},

		{"not eligible", toEvaluation(c.StringValueDetails(ctx, "greeting", "hi", who)), evaluation{"hi", "DISABLED", "none", ""}},
		{"a draft", toEvaluation(c.BooleanValueDetails(ctx, "secret", false, who)), evaluation{false, "DISABLED", "none", ""}},
		{"a stopped experiment", toEvaluation(c.IntValueDetails(ctx, "past", 7, who)), evaluation{int64(7), "DISABLED", "none", ""}},
		{"an archived experiment", toEvaluation(c.FloatValueDetails(ctx, "gone", 7, who)), evaluation{7.0, "DISABLED", "none", ""}},

		{"the wrong type", toEvaluation(c.BooleanValueDetails(ctx, "checkout.colour", true, who)), evaluation{true, "ERROR", "", openfeature.TypeMismatchCode}},
		{"a fraction as an integer", toEvaluation(c.IntValueDetails(ctx, "share", 1, who)), evaluation{int64(1), "ERROR", "", openfeature.TypeMismatchCode}},
		{"an unknown flag", toEvaluation(c.StringValueDetails(ctx, "nope", "x", who)), evaluation{"x", "ERROR", "", openfeature.FlagNotFoundCode}},
		{"no targeting key", toEvaluation(c.StringValueDetails(ctx, "button", "x", openfeature.EvaluationContext{})), evaluation{"x", "ERROR", "", openfeature.TargetingKeyMissingCode}},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: %+v, want %+v", tt.name, tt.got, tt.want)
		}
	}
	if got := toEvaluation(newSDKClient(t, s.url, "wrong").StringValueDetails(ctx, "button", "x", who)); got != (evaluation{"x", "ERROR", "", openfeature.GeneralCode}) {
		t.Errorf("a wrong token: %+v, want the default", got)
	}
}
