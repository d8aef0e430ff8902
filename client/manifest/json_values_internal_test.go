package manifest

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/applyplan"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

func parseJSONFlag(t *testing.T, value string) experiment.FlagDefinition {
	t.Helper()
	return parseOneFlag(t, "flags:\n- key: f\n  default: "+value+"\n  rules: [{value: "+value+"}]")
}

func parseOneFlag(t *testing.T, text string) experiment.FlagDefinition {
	t.Helper()
	set, problems := Parse("f.yaml", []byte(text), nil)
	if len(problems) > 0 {
		t.Fatalf("%s: %v", text, problems)
	}
	return set.Flags[0]
}

func TestJSONValue_survivesExport(t *testing.T) {
	t.Parallel()
	const value = `{"<<":{},"ids":[12345678901234567890,123456789012345678901234,0.10000000000000000001],` +
		`"percent":"high","texts":["no","010","1e3","2026-01-31","null","a: b\n"],"when":null}`
	flag := parseJSONFlag(t, value)
	node, err := yamlfile.ToNode(map[string]any{"flags": []any{flag}})
	if err != nil {
		t.Fatal(err)
	}
	var exported strings.Builder
	if err := yamlfile.Write(&exported, node); err != nil {
		t.Fatal(err)
	}
	if got := parseOneFlag(t, exported.String()).Default.Literal(); got != value {
		t.Errorf("the value became %s through\n%s", got, &exported)
	}
}

func TestDifferences_seesEveryChangeOfAJSONValue(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{
		`{}`: `[]`, `{a: 1}`: `{a: 1, b: {}}`, `[{key: a}, {key: b}]`: `[{key: b}, {key: a}]`, `{a.b: 1}`: `{a: {b: 1}}`,
	} {
		old, next := parseJSONFlag(t, from), parseJSONFlag(t, to)
		define := func(v experiment.Value) experiment.Definition {
			return experiment.Definition{
				Treatments: []experiment.Treatment{{Key: "new", Values: map[string]experiment.Value{"v": v}}},
				Factors:    []experiment.Factor{{Name: "v", Levels: []experiment.Value{v}}},
			}
		}
		if got := append(applyplan.Differences(old, next), applyplan.Differences(define(old.Default), define(next.Default))...); len(got) != 4 {
			t.Errorf("from %s to %s, want one difference for each of the 4 places, got %q", from, to, got)
		}
	}
}
