package targeting

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestCompile_errors covers syntax from other languages and other common mistakes. Each error gives the position, and
// most suggest a fix.
func TestCompile_errors(t *testing.T) {
	t.Parallel()
	tests := []struct{ rule, want string }{
		{`country = "DE"`, `line 1, column 9: = is not valid syntax in a rule: write ==`},
		{`country === "DE"`, `line 1, column 9: === is not valid syntax in a rule: write ==`},
		{`country <> "DE"`, `line 1, column 9: <> is not valid syntax in a rule: write !=`},
		{`country == "DE" AND age >= 18`, `line 1, column 17: AND is not valid syntax in a rule: write &&`},
		{`country == "DE" and age >= 18`, `line 1, column 17: and is not valid syntax in a rule: write &&`},
		{`country == "DE" or age >= 18`, `line 1, column 17: or is not valid syntax in a rule: write ||`},
		{`country == "DE" & beta`, `line 1, column 17: & is not valid syntax in a rule: write &&`},
		{`not beta`, `line 1, column 1: not is not valid syntax in a rule: write !`},
		{`plan not in ["pro"]`, `line 1, column 6: the operator not in does not exist: write !(plan in ["pro", "team"])`},
		{`plan IN ["pro"]`, `line 1, column 6: IN is not valid syntax in a rule: write in`},
		{`plan in ("pro", "team")`, `line 1, column 6: a list needs square brackets, not parentheses: write plan in ["pro", "team"]`},
		{`country == “DE”`, `line 1, column 12: “ is a typographic quotation mark: write "`},
		{"beta &&\n  name == ‘ü’", `line 2, column 11: ‘ is a typographic quotation mark: write "`},
		{"age\u00a0>= 18", `line 1, column 4: the rule contains a non-ASCII space: write a regular space`},
		{`age ≥ 18`, `line 1, column 5: ≥ is not valid syntax in a rule: write >=`},
		{`country == "DE`, `line 1, column 12: the string that starts with " is not terminated: add the closing "`},
		{`$country == "DE"`, `line 1, column 1: $ is not valid syntax in a rule: write the name without a prefix`},
		{`country == "DE" beta`, `line 1, column 17: unexpected beta`},
		{`country ==`, `line 1, column 11: unexpected end of the rule: add the missing operand or closing bracket`},
		{`(country == "DE"`, `line 1, column 17: unexpected end of the rule: add the missing operand or closing bracket`},
		{``, `line 1, column 1: the rule is empty: write true to match every unit`},
		{`package == "x"`, `line 1, column 1: package is a reserved word: write attributes["package"] for the attribute`},

		{`beta == True`, `line 1, column 9: True is not a valid literal: write true`},
		{`country == null`, `line 1, column 12: rules do not support null: write !("country" in attributes) to test whether an attribute is missing`},
		{`user.country == "DE"`, `line 1, column 5: attributes have no nested fields: write attributes["user.country"] if the attribute's name contains a dot`},
		{`unit == "u-1"`, `line 1, column 1: unit cannot be used without a field: write unit.id or unit.type`},
		{`unit.age > 1`, `line 1, column 5: unit has no field age: write unit.id or unit.type, or age for an attribute`},
		{`attributes[plan] == "x"`, `line 1, column 12: the name of the attribute must be a string literal in quotes: write the name as in segment("staff") or attributes["app-version"]`},
		{`segment(eu)`, `line 1, column 9: the name of the segment must be a string literal in quotes: write the name as in segment("staff") or attributes["app-version"]`},
		{`size(attributes) > 1`, `line 1, column 6: attributes cannot be used without a name: write attributes["app-version"] for a value, or "app-version" in attributes`},
		{`age in {18: true}`, `line 1, column 8: rules do not support maps or objects in { }: write a list in [ ]`},

		{`email.endswith("x")`, `line 1, column 15: unknown function endswith: write email.endsWith("x")`},
		{`email.includes("x")`, `line 1, column 15: unknown function includes: write email.contains("x")`},
		{`contains(email, "x")`, `line 1, column 9: the function contains is called in the wrong form: write the call as in email.contains("x")`},
		{`email.toLowerCase() == "x"`, `line 1, column 18: unknown function toLowerCase: write email.lowerAscii()`},
		{`semver(app) > semver("2")`, `line 1, column 7: unknown function semver: write version("2.10")`},
		{`has(age)`, `line 1, column 4: unknown function has: write "age" in attributes`},
		{`tags.exists("vip")`, `line 1, column 12: the function exists is called in the wrong form: write the call as in tags.exists(tag, tag == "x")`},
		{`timestamp(signup) < now()`, `line 1, column 24: rules cannot read the current time, because all nodes must get the same result: set the experiment's start and end instead`},
		{`geoip(country)`, `line 1, column 6: unknown function geoip: write one of all, contains, double, duration, endsWith, exists, exists_one, int, lowerAscii, matches, segment, size, startsWith, string, timestamp, version`},

		{`1 + 1`, `line 1, column 3: the rule's result is a number, but must be a boolean: write a comparison, as in age >= 18`},
		{`"DE"`, `line 1, column 1: the rule's result is a string, but must be a boolean: write a comparison, as in age >= 18`},
		{`!unit.id`, `line 1, column 1: ! cannot be applied to a string`},
		{`"a" > 5`, `line 1, column 5: > cannot be applied to a string and a number`},
		{`country in "DE"`, `line 1, column 9: in cannot be applied to an attribute and a string: write a list after in, as in plan in ["pro", "team"]`},
		{`email.contains(5)`, `line 1, column 15: contains cannot be applied to an attribute and a number: write the call as in email.contains("x")`},

		{`app >= "2.10"`, `line 1, column 8: strings are compared character by character, so "10" sorts before "9": write version(app) >= version("2.10")`},
		{`age >= "18"`, `line 1, column 8: strings are compared character by character, so "10" sorts before "9": write 18 without quotes`},
		{`app >= version("2.10")`, `line 1, column 5: the attribute app must be converted to a version: write version(app)`},
		{`version(app) >= "2.10"`, `line 1, column 14: >= cannot be applied to a version and a string: write version( ) on both sides, as in version(app) >= version("2.10")`},
		{`now > timestamp("2026-01-31")`, `line 1, column 5: rules do not know the current time: use a schedule, or send the attribute now and write timestamp(now)`},
		{`signup > timestamp("2026-01-31")`, `line 1, column 8: the attribute signup must be converted to a timestamp: write timestamp(signup)`},
		{`version(app) > version("latest")`, `line 1, column 24: invalid version "latest": expected a value such as 2.10 or 2.10.3-beta`},
		{`timestamp(signup) > timestamp("31.1.2026")`, `line 1, column 31: invalid timestamp "31.1.2026": expected a value such as 2026-01-31 or 2026-01-31T08:00:00Z`},
		{`email.matches("(?!x)")`, "line 1, column 15: invalid regular expression: invalid or unsupported Perl syntax: `(?!`: use RE2 syntax, which has no lookahead or lookbehind"},
		{`email.matches(plan)`, `line 1, column 15: the pattern must be a string literal in quotes: write the call as in email.matches("@shop[.]")`},
	}
	for _, tt := range tests {
		t.Run(tt.rule, func(t *testing.T) {
			t.Parallel()
			_, err := Compile(tt.rule)
			if wrong, ok := errors.AsType[*Error](err); !ok {
				t.Fatalf("Compile() returned %v, want an *Error", wrong)
			}
			if diff := cmp.Diff(tt.want, err.Error()); diff != "" {
				t.Errorf("error (-want +got):\n%s", diff)
			}
		})
	}
}

// Rules that are too long, too deeply nested or too expensive are refused. A long but valid rule compiles.
func TestCompile_long(t *testing.T) {
	t.Parallel()
	if _, err := Compile(strings.Repeat(" ", maxBytes-4) + "true"); err != nil {
		t.Errorf("a rule of %d bytes: %v", maxBytes, err)
	}
	for _, text := range []string{
		strings.Repeat(" ", maxBytes-3) + "true",
		strings.Repeat("(", maxBytes),
		`plan.matches("a{999}") || plan.matches("b{999}") || plan.matches("c{999}") || plan.matches("(d?e){999}") || plan.matches("(f?g){999}")`,
		strings.Repeat("[", maxBytes/2) + strings.Repeat("]", maxBytes/2),
	} {
		if _, err := Compile(text); err == nil {
			t.Errorf("Compile(%.10s...) accepts %d bytes", text, len(text))
		}
	}
	list := `plan in ["` + strings.Repeat(`x", "`, 800) + `team"]`
	r, err := Compile(list)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := r.Match(sampleFacts()); !got || err != nil {
		t.Errorf("Match() of a long list = %v, %v", got, err)
	}
}
