package targeting

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

var _ experiment.Rule = (*Rule)(nil)

var errBroken = errors.New("its own rule failed")

// sampleFacts returns the facts of a request with attributes of every type.
func sampleFacts() experiment.Facts {
	return experiment.Facts{
		Unit: experiment.Unit{Type: "user", ID: "u-17"},
		Attributes: map[string]any{
			"country": "DE", "plan": "team", "email": "Ann@shop.example", "app": "2.10.3", "signup": "2026-03-01T08:00:00Z",
			"age": int64(42), "score": 18.0, "huge": int64(1) << 53, "beta": true, "old": false,
			"tags": []any{"new", "vip"}, "sizes": []any{int64(38), 39.5}, "none": []any{},
			"app-version": "7", "user.country": "AT", "type": "b2b", "string": "x", "a:b": "colon", "t": "outer",
		},
		InSegment: func(segment string) (bool, error) {
			switch segment {
			case "eu":
				return true, nil
			case "broken":
				return false, errBroken
			case "staff":
				return false, nil
			}
			return false, experiment.ErrNotFound
		},
	}
}

func TestMatch(t *testing.T) {
	t.Parallel()
	tests := []struct {
		rule string
		want bool
	}{
		{`country == "DE"`, true},
		{`country == 'DE'`, true},
		{`country != "DE"`, false},
		{`age >= 18 && plan in ["pro", "team"]`, true},
		{`plan in ["pro", "free"]`, false},
		{`email.endsWith("@shop.example")`, true},
		{`email.lowerAscii() == "ann@shop.example"`, true},
		{`!segment("staff")`, true},
		{`segment("eu") && country != "bot"`, true},
		{`unit.type == "user" && unit.id.startsWith("u-")`, true},
		{`beta`, true},
		{`beta ? old : beta`, false},
		{`!old && (beta || old)`, true},
		{`true`, true},

		{`score >= 18 && score == 18 && score <= 18.0`, true},
		{`age >= 41.5 && age == 42.0 && 42 == age`, true},
		{`age in [42.0]`, true},
		{`huge == 9007199254740992`, true},
		{`age + 1 > 42 && -age < 0`, true},

		{`attributes["app-version"] == "7" && attributes.country == "DE"`, true},
		{`attributes["user.country"] == "AT"`, true},
		{`attributes["user.country"].startsWith("A") && attributes["a:b"].endsWith("n")`, true},
		{`"age" in attributes && !("height" in attributes)`, true},
		{`type == "b2b" && string == "x"`, true}, // These names are also CEL identifiers.
		{`!("height" in attributes) || height > 180`, true},

		{`"vip" in tags`, true},
		{`"old" in tags`, false},
		{`"old" in none`, false},
		{`39.5 in sizes`, true},
		{`tags.exists(t, t.startsWith("v"))`, true},
		{`tags.exists(t, t == "outer")`, false},
		{`tags.exists(x, x == "vip" && t == "outer")`, true},
		{`tags.all(t, t != "old") && tags.exists_one(t, t == "vip")`, true},
		{`size(tags) == 2 && tags[0] == "new"`, true},

		{`version(app) >= version("2.9")`, true},
		{`version(app) >= version("v2.10") && version(app) < version("2.10.4")`, true},
		{`version(app) in [version("2.10.3.0"), version("3")]`, true},
		{`email.matches("(?i)^ann@")`, true},
		{`email.matches("^ann@")`, false},
		{`timestamp(signup) >= timestamp("2026-03-01")`, true},
		{`timestamp("2026-03-02") - timestamp(signup) < duration("24h")`, true},

		// If one operand determines the result, a missing attribute in the other operand is not an error.
		{`height > 180 || country == "DE"`, true},
		{`height > 180 && country == "AT"`, false},
	}
	for _, tt := range tests {
		t.Run(tt.rule, func(t *testing.T) {
			t.Parallel()
			r, err := Compile(tt.rule)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := r.Match(sampleFacts()); got != tt.want || err != nil {
				t.Errorf("Match() = %v, %v; want %v", got, err, tt.want)
			}
		})
	}
}

func TestMatch_evaluationErrors(t *testing.T) {
	t.Parallel()
	tests := []struct{ rule, want string }{
		{`height > 180`, "the attribute height is missing from the request"},
		{`!(region == "EU")`, "the attribute region is missing from the request"},
		{`height > 180 && country == "DE"`, "the attribute height is missing from the request"},
		{`premium`, "the attribute premium is missing from the request"},
		{`attributes["os-name"] == "x"`, "the attribute os-name is missing from the request"},
		{`country`, "the attribute country must be a boolean, but is a string in this request"},
		{`country || old`, "the attribute country must be a boolean, but is a string in this request"},
		{`tags[0]`, "the rule's result is a string, but must be a boolean"},

		{`age == "42"`, "cannot compare the attribute age (a number in this request) with a string"},
		{`age != "42"`, "cannot compare the attribute age (a number in this request) with a string"},
		{`plan > 5`, "cannot compare the attribute plan (a string in this request) with a number"},
		{`age in ["42"]`, "cannot compare the attribute age (a number in this request) with a list"},
		{`"t" in plan`, "cannot compare a string with the attribute plan (a string in this request)"},
		{`age.matches("4")`, "cannot compare the attribute age (a number in this request) with a string"},
		{`beta == "true"`, "cannot compare the attribute beta (a boolean in this request) with a string"},

		{`version(score) > version("2")`, `the function version requires a string such as "2.10", but got a number`},
		{`version(plan) > version("2")`, `invalid version "team": expected a value such as 2.10 or 2.10.3-beta`},
		{`timestamp(plan) > timestamp("2026-01-01")`, `invalid timestamp "team": expected a value such as 2026-01-31 or 2026-01-31T08:00:00Z`},
		{`segment("typo")`, "cannot evaluate the segment typo: not found"},
		{`segment("broken")`, "cannot evaluate the segment broken: its own rule failed"},
		{`age.startsWith("4")`, "the evaluation failed for this request: no such overload"},
	}
	for _, tt := range tests {
		t.Run(tt.rule, func(t *testing.T) {
			t.Parallel()
			r, err := Compile(tt.rule)
			if err != nil {
				t.Fatal(err)
			}
			got, err := r.Match(sampleFacts())
			if err == nil || got {
				t.Fatalf("Match() = %v, %v; want an error", got, err)
			}
			if diff := cmp.Diff(tt.want, err.Error()); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
		})
	}
}

func TestMatch_segmentError(t *testing.T) {
	t.Parallel()
	r, err := Compile(`segment("broken")`)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Match(sampleFacts()); !errors.Is(err, errBroken) {
		t.Errorf("Match() returned %v, want it to wrap the segment's error", err)
	}
}

func TestCompile_names(t *testing.T) {
	t.Parallel()
	r, err := Compile(`segment("eu") && !segment("staff") && ("plan" in attributes || tags.exists(t, t == country)) && unit.id != attributes["app-version"] && segment("eu")`)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"app-version", "country", "plan", "tags"}, r.Attributes()); diff != "" {
		t.Errorf("Attributes() (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"eu", "staff"}, r.Segments()); diff != "" {
		t.Errorf("Segments() (-want +got):\n%s", diff)
	}
}

// The cost limit stops expensive rules, because a request can send very long lists and strings.
func TestMatch_cost(t *testing.T) {
	t.Parallel()
	f := sampleFacts()
	long := make([]any, 10_000)
	for i := range long {
		long[i] = fmt.Sprint("tag-", i)
	}
	f.Attributes["tags"] = long
	for _, rule := range []string{
		`tags.all(a, tags.all(b, a != b || a == b))`,
		`tags.all(a, a.matches("(.?){900}x") || true)`,
	} {
		r, err := Compile(rule)
		if err != nil {
			t.Fatal(err)
		}
		_, err = r.Match(f)
		if want := "the rule exceeds the evaluation cost limit with the lists or strings of this request"; err == nil || err.Error() != want {
			t.Errorf("Match() of %s returned %v, want %s", rule, err, want)
		}
	}
}

// TestMatch_parallel is meant for the race detector. It includes failing rules, because CEL shares some error values.
func TestMatch_parallel(t *testing.T) {
	t.Parallel()
	var rules []*Rule
	for _, text := range []string{
		`country == "DE" && version(app) > version("2.9")`, `age.startsWith("4")`, `size(age) == 1`, `height > 180 || country`,
		`tags.exists(t, t.matches("^v"))`, `age in ["42"]`, `string(tags) == "x"`, `duration(plan) > duration("1h")`,
	} {
		r, err := Compile(text)
		if err != nil {
			t.Fatal(err)
		}
		rules = append(rules, r)
	}
	outcome := func() string {
		var b strings.Builder
		for _, r := range rules {
			got, err := r.Match(sampleFacts())
			fmt.Fprintln(&b, got, err)
		}
		return b.String()
	}
	want := outcome()
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if _, err := Compile(`country == "DE"`); err != nil {
				t.Error(err)
			}
			for range 50 {
				if diff := cmp.Diff(want, outcome()); diff != "" {
					t.Errorf("concurrent evaluation gives different results (-want +got):\n%s", diff)
					return
				}
			}
		})
	}
	wg.Wait()
}

func BenchmarkMatch(b *testing.B) {
	f := sampleFacts()
	f.Attributes["age"] = int64(1842) // Go boxes small integers without allocating, which would hide allocations.
	for _, rule := range []string{
		`country == "DE" && age >= 18`,
		`plan in ["pro", "team"]`,
		`!segment("staff")`,
		`height > 180`,
		`version(app) >= version("2.10")`,
		`email.matches("@shop[.]example$")`,
		`tags.exists(t, t == "vip")`,
	} {
		b.Run(rule, func(b *testing.B) {
			r, err := Compile(rule)
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				_, _ = r.Match(f)
			}
		})
	}
}

func BenchmarkCompile(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Compile(`country == "DE" && age >= 18`); err != nil {
			b.Fatal(err)
		}
	}
}
