// Package forms has the parts that the console's forms share: inputs with their errors, the parsing and formatting of
// typed values, suggestions, and the editor for targeting rules.
package forms

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
)

// Errors holds the validation errors of a form.
type Errors struct {
	Problems Problems // error messages by input name
	General  []string // errors that belong to no field
	Focus    string   // the input that a button has just added or changed, to which the browser scrolls
}

// NewErrors returns the errors of a form that has not been validated yet.
func NewErrors() Errors { return Errors{Problems: Problems{}} }

// HasErrors reports whether the form has any error.
func (m *Errors) HasErrors() bool { return len(m.Problems)+len(m.General) > 0 }

// Wrong returns the names of the fields that have errors.
func (m *Errors) Wrong() []string { return slices.Sorted(maps.Keys(m.Problems)) }

// Where returns a field's label for the error summary, such as "Treatment 2, weight".
func (*Errors) Where(field string) string {
	parts := strings.Split(field, "].")
	last := len(parts) - 1
	rows := map[string]string{"ramp": "ramp step", "requires": "prerequisite", "schedule": "step", "step_filters": "filter of step"}
	for i, row := range parts[:last] {
		list, at, _ := strings.Cut(row, "[")
		index, _ := strconv.Atoi(at) // the form generates valid indexes
		parts[i] = fmt.Sprintf("%s %d", cmp.Or(rows[list], strings.TrimSuffix(list, "s")), index+1)
	}
	known := map[string]string{"slots": "traffic share", "eligible": "targeting rule", "more": "additional fields", "at": "start", "values": "parameters"}
	parts[last] = strings.NewReplacer("_", " ", ".", " ").Replace(cmp.Or(known[parts[last]], parts[last]))
	return display.SentenceCase(strings.Join(parts, ", "))
}

// Input is a form input with its label and its error.
type Input struct {
	Name, Label, Value, Hint, Problem, Type string

	List        string   // the ID of the datalist with suggestions, if any
	Options     []Option // the choices, if the input is a selection
	IsFlagValue bool     // the script replaces the input when the user selects another type of flag
	form        *Errors
}

// Input returns the template data for one form input.
func (m *Errors) Input(name, label, value, hint string) Input {
	in := Input{Name: name, Label: label, Value: value, Hint: hint, Problem: m.Problems[name], Type: "text", form: m}
	if name == "start" || name == "end" || strings.HasSuffix(name, "].at") {
		in.Type = "datetime-local"
	}
	return in
}

// Suggesting returns the input with the suggestions of the datalist that has the given ID.
func (i Input) Suggesting(list string) Input {
	i.List = list
	return i
}

// Offering returns the input as a selection. A value that is not among the options is offered too, so that it is not lost.
func (i Input) Offering(options ...Option) Input {
	if i.Options = options; i.Value != "" && !slices.ContainsFunc(options, func(o Option) bool { return o.Key == i.Value }) {
		i.Options = append(slices.Clip(options), Option{i.Value, i.Value})
	}
	return i
}

// Focused reports whether the input has the focus when the page loads.
func (i Input) Focused() bool { return i.Name == i.form.Focus }

// Rows returns the height of a text area, in lines.
func (i Input) Rows() int { return min(20, max(2, 1+strings.Count(i.Value, "\n"))) }

// HasProblems reports whether any field whose name starts with one of the given prefixes has an error.
func (m *Errors) HasProblems(fields ...string) bool {
	return slices.ContainsFunc(m.Wrong(), func(name string) bool {
		return slices.ContainsFunc(fields, func(part string) bool { return strings.HasPrefix(name, part) })
	})
}

// AddError attaches a message to the input in names that matches the API field path, such as treatments[0].weight, or else
// to the input of the path's nearest parent. Without a match, the message becomes a general error. An input keeps its first error.
func (m *Errors) AddError(names []string, field, message string) {
	for path := field; path != ""; {
		i := slices.IndexFunc(names, func(name string) bool { return name == path || strings.HasPrefix(name, path+".") })
		if i >= 0 {
			if m.Problems[names[i]] == "" {
				m.Problems[names[i]] = display.Sentence(message)
			}
			return
		}
		path = path[:max(0, strings.LastIndexAny(path, ".["))]
	}
	m.General = append(m.General, display.Sentence(strings.TrimPrefix(field+": "+message, ": ")))
}

// AddAPIError records err if it is an API refusal that the user can fix in a form with the given inputs. It returns any
// other error.
func (m *Errors) AddAPIError(err error, names ...string) error {
	p, ok := AsFixableProblem(err)
	switch {
	case !ok:
		return err
	case p.Type == client.ProblemStaleETag:
		m.General = append(m.General, "Another user has made a change in the meantime, so nothing was saved. Reload the page and repeat your edit.")
	case p.Type == client.ProblemLeased:
		m.General = append(m.General, web.LeasedText(p))
	default:
		m.AddError(names, p.Field, p.Detail)
	}
	return nil
}

// Status returns the HTTP status for rendering the form.
func (m *Errors) Status() int {
	if m.HasErrors() {
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// AsFixableProblem returns err as a Problem, and reports whether different input or a later retry can resolve it.
func AsFixableProblem(err error) (*client.Problem, bool) {
	p, ok := web.AsProblem(err)
	if ok && p.Type == client.ProblemLeased {
		return p, true
	}
	if !ok || web.IsChangeRequest(err) {
		return p, false
	}
	isDenied := p.Status == http.StatusForbidden || p.Status == http.StatusUnauthorized
	return p, p.Status < http.StatusInternalServerError && !isDenied
}

// KeepIfUnchanged returns stored if typed differs from it only by a form's whitespace normalization, so that the
// difference does not count as an edit.
func KeepIfUnchanged(typed, stored string) string {
	if typed == web.NormalizeInput(stored) {
		return stored
	}
	return typed
}

// MaxOptions limits the length of a selection list. Values that are not listed can be typed.
const MaxOptions = 200

// FormatLineError formats an error at a line of a YAML text.
func FormatLineError(line int, field, reason string) string {
	return display.Sentence(fmt.Sprintf("line %d: %s", line, strings.TrimPrefix(field+": "+reason, ": ")))
}

// Option is an entry of a selection list.
type Option struct{ Key, Text string }

// Field is an input of a simple form, with its error.
type Field struct{ Name, Label, Value, Type, Hint, Problem string }

// AddUnitAPIError records a fixable API refusal in a form that has the inputs type and id in addition to names. It returns any
// other error.
func (m *Errors) AddUnitAPIError(err error, names ...string) error {
	if problem, ok := AsFixableProblem(err); ok {
		problem.Field = strings.TrimPrefix(problem.Field, "unit.")
	}
	return m.AddAPIError(err, append(names, "id", "type")...)
}
