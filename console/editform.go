package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
)

// mistakes are what is wrong in a form.
type mistakes struct {
	Problems problems
	General  []string // of no field
}

func newMistakes() mistakes { return mistakes{Problems: problems{}} }

func (m *mistakes) any() bool { return len(m.Problems)+len(m.General) > 0 }

// Wrong lists the fields that something is wrong with.
func (m *mistakes) Wrong() []string { return slices.Sorted(maps.Keys(m.Problems)) }

// Where names a field in a list of mistakes, such as "Treatment 2, weight".
func (*mistakes) Where(field string) string {
	row, rest, inRow := strings.Cut(field, "].")
	if !inRow {
		row, rest = "", field
	}
	known := map[string]string{"slots": "share", "eligible": "rule", "more": "further fields", "start": "from", "end": "until", "at": "from"}
	text := strings.NewReplacer("_", " ", ".", " ").Replace(cmp.Or(known[rest], rest))
	if list, at, ok := strings.Cut(row, "["); ok {
		i, _ := strconv.Atoi(at) // as the form has made it
		rows := map[string]string{"ramp": "step", "requires": "required experiment"}
		text = fmt.Sprintf("%s %d, %s", cmp.Or(rows[list], strings.TrimSuffix(list, "s")), i+1, text)
	}
	return sentenceCase(text)
}

// input is a field with its label and what is wrong with it.
type input struct{ Name, Label, Value, Hint, Problem, Type string }

// Input returns a field for the template that draws it.
func (m *mistakes) Input(name, label, value, hint string) input {
	in := input{name, label, value, hint, m.Problems[name], "text"}
	if name == "start" || name == "end" || strings.HasSuffix(name, "].at") {
		in.Type = "datetime-local"
	}
	return in
}

// Rows is how high a field for lines is.
func (i input) Rows() int { return min(20, max(2, 1+strings.Count(i.Value, "\n"))) }

// HasProblems reports whether something is wrong in a part of the form.
func (m *mistakes) HasProblems(fields ...string) bool {
	return slices.ContainsFunc(m.Wrong(), func(name string) bool {
		return slices.ContainsFunc(fields, func(part string) bool { return strings.HasPrefix(name, part) })
	})
}

// put places a message at the one of names that it is about, or at the one nearest to it. What was
// said of a field first stays.
func (m *mistakes) put(names []string, field, message string) {
	for at := field; at != ""; {
		i := slices.IndexFunc(names, func(name string) bool { return name == at || strings.HasPrefix(name, at+".") })
		if i >= 0 {
			if m.Problems[names[i]] == "" {
				m.Problems[names[i]] = sentence(message)
			}
			return
		}
		at = at[:max(0, strings.LastIndexAny(at, ".["))]
	}
	m.General = append(m.General, sentence(strings.TrimPrefix(field+": "+message, ": ")))
}

// take notes what the API has against a form with these fields, and returns any other error.
func (m *mistakes) take(err error, names ...string) error {
	p, ok := mendable(err)
	switch {
	case !ok:
		return err
	case p.Type == client.ProblemStaleETag:
		m.General = append(m.General, "Somebody else has changed it meanwhile, and nothing is saved. Load the page anew, and repeat what you did.")
	case p.Type == client.ProblemLeased:
		m.General = append(m.General, leasedText(p))
	default:
		m.put(names, p.Field, p.Detail)
	}
	return nil
}

// status is that of the page that shows the form again.
func (m *mistakes) status() int {
	if m.any() {
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// mendable returns the refusal that err is, if another input, or the same one later, may do away with it.
func mendable(err error) (*client.Problem, bool) {
	p, ok := refused(err)
	if ok && p.Type == client.ProblemLeased {
		return p, true
	}
	return p, ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusForbidden && p.Status != http.StatusUnauthorized
}

// posted returns a field of the form that was sent, without blanks around it, and with the ends of lines
// that browsers had before they sent it.
func (v *visit) posted(name string) string { return tidied(v.r.PostFormValue(name)) }

func tidied(text string) string { return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n")) }

// needsRole refuses a page that would ask the API nothing that it could refuse.
func needsRole(roles string) error {
	return &client.Problem{Status: http.StatusForbidden, Detail: "it takes the role " + roles}
}

// noSuch is what the API answers for a key that it does not know.
func noSuch(kind, key string) error {
	return &client.Problem{Status: http.StatusNotFound, Detail: "there is no " + kind + " " + key}
}
