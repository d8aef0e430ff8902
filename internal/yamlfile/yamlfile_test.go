package yamlfile_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// convertText returns the JSON of each document, followed by the first error.
func convertText(text string) string {
	var out []string
	docs, err := yamlfile.ParseAll([]byte(text))
	for _, doc := range docs {
		converted, err := yamlfile.ToJSON(doc.Content[0])
		if err != nil {
			return err.Error()
		}
		out = append(out, string(converted))
	}
	if err != nil {
		out = append(out, err.Error())
	}
	return strings.Join(out, " ")
}

func TestParseAll(t *testing.T) {
	t.Parallel()
	const tab = "the line is indented with a tab: YAML requires spaces"
	const quotes = "the value starts with a special character: put the whole value in 'quotes' (single quotes)"
	for text, want := range map[string]string{
		"# only a comment\n":                                    "",
		"\ufeffa: 1\r\nb: [4.0, True, ~]\r\n":                   `{"a":1,"b":[4.0,true,null]}`,
		"\xff\xfea\x00:\x00 \x001\x00":                          `{"a":1}`,
		"a: &x {b: 2026-01-31}\nc: *x\n":                        `{"a":{"b":"2026-01-31"},"c":{"b":"2026-01-31"}}`,
		"a: 1\n---\nb: 2\n---\nc: @\n":                          `{"a":1} {"b":2} line 5: ` + quotes,
		"a: 1\nb: 2\na: 3\n":                                    "line 3: the key a appears twice",
		"\na: &x [*x]\n":                                        "line 2: an alias is used inside its own anchor: remove the alias",
		"a: .inf\n":                                             "line 1: .inf is not a finite number",
		"a: 0x8000000000000000\n":                               "line 1: 0x8000000000000000 is not a 64-bit integer",
		"a: [9223372036854775808, 2.10, .5]\n":                  `{"a":[9223372036854775808,2.10,0.5]}`,
		"a: [1:30, 1e+3, '01234', 1.2.3, 0, -0.5]\nb: # none\n": `{"a":["1:30",1e+3,"01234","1.2.3",0,-0.5],"b":null}`,
		"zip: 01234\n":                                          `line 1: the value 01234 is ambiguous: write "01234" for the text, or 1234 for the number`,
		"a: {price: 9,99}\n":                                    "line 1: 99 is empty: enter a value, or put text that contains a comma in quotes",
		"zip: 08540\n":                                          `line 1: the value 08540 is ambiguous: write "08540" for the text, or 8540 for the number`,
		"a: [0x1F]\n":                                           `line 1: the value 0x1F is ambiguous: write "0x1F" for the text, or 31 for the number`,
		"a: 2027_01\n":                                          `line 1: the value 2027_01 is ambiguous: write "2027_01" for the text, or 202701 for the number`,
		"a: [10_000, 1e6, +0.5]\n":                              `{"a":[10000,1e6,0.5]}`,
		"a: 12e3\n":                                             `line 1: the value 12e3 is ambiguous: write "12e3" for the text, or 12000 for the number`,
		"a: +4930\n":                                            `line 1: the value +4930 is ambiguous: write "+4930" for the text, or 4930 for the number`,
		"a: #fff\nb: 1\n":                                       "line 1: YAML reads #fff as a comment: put the value in quotes, or put a space after the # of a comment",
		"\ta: 1\n":                                              "line 1: " + tab,
		"a:\n\tb: 1\n":                                          "line 2: " + tab,
		"a: |\n  x\n  \ty\nb: 1\n\tc: 2\n":                      "line 5: " + tab,
		"a: 1\nb: @\nsql: |\n  x\n  \ty\n":                      "line 2: " + quotes,
		"s:\n  a: 1\n  b: \"$user\", public\n":                  "line 3: " + quotes,
		"s:\n  a: %m [%p]\n":                                    "line 2: " + quotes,
		"s:\n  a: [%p] %m\n":                                    "line 2: " + quotes,
		"tables:\n  *: {a: []}\n":                               "line 2: " + quotes,
		"a: 1\n@b: 2\nc: %\n":                                   "line 2: found character that cannot start any token",
		"a: 1\nb: new: better\n":                                "line 2: unexpected colon: put text that contains a colon in quotes, and check the indentation",
	} {
		if got := convertText(text); got != want {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
}

func TestUnmarshal(t *testing.T) {
	t.Parallel()
	var v struct{ A int }
	for _, text := range []string{"a: 7\n", "# empty\n"} {
		if err := yamlfile.Unmarshal([]byte(text), &v); err != nil || v.A != 7 {
			t.Errorf("%q gives %+v, %v", text, v, err)
		}
	}
	if err := yamlfile.Unmarshal([]byte("a: 1\nb: 2\n"), &v); err == nil || !strings.HasPrefix(err.Error(), "line 2: field b not found") {
		t.Errorf("an unknown field gives %v", err)
	}
}

func TestChild(t *testing.T) {
	t.Parallel()
	top, err := yamlfile.Parse([]byte("a: &x [p, q]\nb: *x\n---\nignored: @\n"))
	if err != nil {
		t.Fatal(err)
	}
	list := yamlfile.Child(top, "b")
	if got := yamlfile.Child(list, "1"); got == nil || got.Value != "q" {
		t.Errorf("b[1] = %v, want q", got)
	}
	for _, name := range []string{"-1", "2", "p"} {
		if got := yamlfile.Child(list, name); got != nil {
			t.Errorf("b[%s] = %v, want nil", name, got)
		}
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	node, err := yamlfile.ToNode(struct{ Z, A []string }{[]string{"x"}, []string{"1"}})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := yamlfile.Write(&b, node); err != nil || b.String() != "Z:\n  - x\nA:\n  - \"1\"\n" {
		t.Errorf("Write() = %q, %v", b.String(), err)
	}
}

func TestParse_limitsAliases(t *testing.T) {
	t.Parallel()
	var nested strings.Builder
	nested.WriteString("a0: &a0 [x]\n")
	for i := range 30 {
		fmt.Fprintf(&nested, "a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for text, want := range map[string]string{"a: &x [*x]\n": "line 1: an alias is used inside its own anchor", nested.String(): "more than 1,000,000"} {
		if _, err := yamlfile.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q gives %v, want %q", text, err, want)
		}
	}
}
