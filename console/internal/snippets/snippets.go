// Package snippets generates a short, complete program for each SDK. Each program gets a treatment, records the exposure and
// records an event, or else evaluates a feature flag.
package snippets

import (
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/xpd-platform/xpd/experiment"
)

//go:embed templates/*.tmpl
var templateFiles embed.FS

// SDK identifies a template.
type SDK struct{ Key, Name string }

// SDKs returns all SDKs that have a snippet.
func SDKs() []SDK {
	return []SDK{{"go", "Go"}, {"python", "Python"}, {"node", "Node.js"}, {"browser", "Browser"}, {"openfeature", "OpenFeature"}, {"http", "HTTP"}}
}

// Params holds the values to fill in.
type Params struct {
	Address    string // the base URL of the API
	NeedsToken bool   // the cluster requires authentication
	PrivateCA  bool   // the certificate at Address is from the cluster's own CA

	Experiment, UnitType string
	Treatments           []string // the keys of all treatments except the control
	Attributes           []experiment.ReceivedName
	Event                string
	EventHasValue        bool // the goal metric aggregates the event's value

	Flag *Flag // if set, the program evaluates this flag instead of Experiment
}

// IsPurchase reports whether the event needs an amount and a currency.
func (p Params) IsPurchase() bool { return p.Event == experiment.EventPurchase }

// Snippet is a program with the shell commands that install its dependencies and run it. Install and Run may be empty.
type Snippet struct{ Install, File, Code, Run string }

// The templates insert text into string literals and shell commands without escaping, so the text must match these patterns.
var (
	safeAddress = regexp.MustCompile(`^https?://[\w.:\[\]-]+$`)
	safeName    = regexp.MustCompile(`^[\w.-]+$`)
)

// placeholderAddress replaces an address that contains unusual characters.
const placeholderAddress = "https://xpd.example.com"

// Render returns the snippet for the SDK with the given key. It omits attributes whose names would need escaping.
func Render(sdk string, p Params) (Snippet, error) {
	keys := append([]string{p.Experiment, p.UnitType, p.Event}, p.Treatments...)
	if p.Flag != nil {
		keys = append(append(keys, p.Flag.Key), p.Flag.Experiments...)
	}
	for _, key := range keys {
		if !safeName.MatchString(key) {
			return Snippet{}, fmt.Errorf("generate the %s snippet: %q is not a valid key", sdk, key)
		}
	}
	if !safeAddress.MatchString(p.Address) {
		p.Address = placeholderAddress
	}
	p.Attributes = slices.DeleteFunc(slices.Clone(p.Attributes), func(a experiment.ReceivedName) bool { return !safeName.MatchString(a.Name) })
	t, err := template.New("").Funcs(template.FuncMap{"attributes": formatAttributes}).ParseFS(templateFiles, "templates/"+sdk+".tmpl")
	if err != nil {
		return Snippet{}, fmt.Errorf("generate the %s snippet: %w", sdk, err)
	}
	var s Snippet
	for name, part := range map[string]*string{"install": &s.Install, "file": &s.File, "code": &s.Code, "run": &s.Run} {
		var b strings.Builder
		if err := t.ExecuteTemplate(&b, name, p); err != nil {
			return Snippet{}, fmt.Errorf("generate the %s snippet: %w", sdk, err)
		}
		*part = strings.TrimSpace(b.String())
	}
	return s, nil
}

// formatAttributes returns the entries of a map literal, with an example value for each attribute. The language is go, python or json.
func formatAttributes(language string, attributes []experiment.ReceivedName) string {
	entries := make([]string, len(attributes))
	for i, a := range attributes {
		entries[i] = fmt.Sprintf("%q: %s", a.Name, exampleValue(language, a))
	}
	return strings.Join(entries, ", ")
}

func exampleValue(language string, a experiment.ReceivedName) string {
	switch {
	case a.Type == experiment.AttributeNumber:
		return "1"
	case a.Type == experiment.AttributeBoolean && language == "python":
		return "True"
	case a.Type == experiment.AttributeBoolean:
		return "true"
	case a.Type == experiment.AttributeList && language == "go":
		return `[]string{"example"}`
	case a.Type == experiment.AttributeList:
		return `["example"]`
	case a.Name == "country":
		return `"DE"`
	}
	return `"example"`
}
