// Package manifest implements experiments as code. It reads layers, domains, segments, shared metrics, flags and experiments
// from YAML or JSON files, reports errors with line numbers, compares the files with a cluster, and applies the
// differences.
//
// A file lists its objects under the keys layers, domains, segments, metrics, flags and experiments, in the format of the HTTP
// API. An experiment may also declare its desired state.
//
// The package's names are for xpd's own use and may change. See docs/reference/compatibility.md.
package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// Problem is an error in a file, with its location.
type Problem struct { //nolint:errname // shown to users, never matched by programs
	File   string `json:"file"`
	Line   int    `json:"line"`
	Field  string `json:"field,omitempty"`
	Reason string `json:"reason"`
}

// Error formats the problem as FILE:LINE: FIELD: REASON.
func (p Problem) Error() string {
	if p.Field == "" {
		return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Reason)
	}
	return fmt.Sprintf("%s:%d: %s: %s", p.File, p.Line, p.Field, p.Reason)
}

// Set holds all objects that the files declare.
type Set struct {
	Domains     []experiment.Domain
	Segments    []experiment.Segment
	Layers      []experiment.Layer
	Metrics     []experiment.SharedMetric
	Flags       []experiment.FlagDefinition
	Experiments []Experiment

	Exported []string // the objects whose documents start with ExportMarker, each as "KIND KEY"
}

// ExportMarker starts each file that xpd export writes. Users commit these files, so the text must not change.
const ExportMarker = "# Written by xpd export."

// Experiment is a definition with its desired state. An empty State leaves the current state unchanged.
type Experiment struct {
	experiment.Definition
	State experiment.State
}

// Rules compiles a targeting rule, so that the reader can validate it.
type Rules func(text string) (experiment.Rule, error)

// Read reads the given files, and all .yaml, .yml and .json files in the given directories. It returns all problems,
// not only the first.
func Read(paths []string, rules Rules) (Set, []Problem) {
	r := reader{rules: rules, declaredAt: map[string]string{}}
	for _, path := range paths {
		if err := WalkFiles(path, r.readFile); err != nil {
			r.problems = append(r.problems, Problem{File: path, Reason: err.Error()})
		}
	}
	return r.set, r.problems
}

// WalkFiles calls visit for each file that Read reads for path, and stops at the first error.
func WalkFiles(path string, visit func(file string) error) error {
	return filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && strings.HasPrefix(entry.Name(), ".") && file != path:
			return filepath.SkipDir
		case entry.IsDir(), file != path && !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(file)):
			return nil
		}
		return visit(file)
	})
}

// Parse is like Read for the contents of one file.
func Parse(name string, text []byte, rules Rules) (Set, []Problem) {
	r := reader{rules: rules, declaredAt: map[string]string{}}
	r.readText(name, text)
	return r.set, r.problems
}

// reader collects the objects and the problems of all files that it reads.
type reader struct {
	rules      Rules
	path       string // the file that is being read
	isExported bool   // the document that is being read starts with ExportMarker
	set        Set
	declaredAt map[string]string // the FILE:LINE of each object, by "KIND KEY"
	problems   []Problem
}

func (r *reader) readFile(path string) error {
	text, err := os.ReadFile(path)
	if err == nil {
		r.readText(path, text)
	}
	return err
}

func (r *reader) readText(path string, text []byte) {
	r.path = path
	defer r.reportNoBreakSpace(text, len(r.problems))
	docs, err := yamlfile.ParseAll(text)
	if err := yamlfile.RejectTags(text, docs); err != nil {
		r.addError(nil, err)
		return
	}
	lines := strings.Split(strings.ReplaceAll(string(text), "\x00", ""), "\n") // Without its zero bytes, ASCII in UTF-16 is UTF-8.
	for i, doc := range docs {
		start := doc.Line - 1
		if i == 0 {
			start = 0
		}
		r.isExported = hasExportMarker(lines, start, doc.Content[0].Line-1)
		r.readDocument(doc.Content[0])
	}
	if err != nil {
		r.addError(nil, err)
	}
}

// hasExportMarker searches the lines from the start of a document to its first key. The parser's comments are of no use, because the
// parser attaches some of them to the previous document.
func hasExportMarker(lines []string, start, end int) bool {
	end = min(end, len(lines))
	return start < end && slices.ContainsFunc(lines[start:end], func(line string) bool { return strings.Contains(line, ExportMarker) })
}

func (r *reader) readDocument(top *yaml.Node) {
	if top.Kind != yaml.MappingNode {
		r.addProblem(top.Line, "", "expected lists named layers, domains, segments, metrics, flags or experiments")
		return
	}
	if yamlfile.Child(top, "treatments") != nil || yamlfile.Child(top, "factors") != nil { // the document is a single experiment
		r.readExperiment(top)
		return
	}
	kinds := map[string]func(*yaml.Node){
		"layers": r.readLayer, "domains": r.readDomain, "segments": r.readSegment, "metrics": r.readMetric, "flags": r.readFlag, "experiments": r.readExperiment,
	}
	for name, list := range yamlfile.Fields(top) {
		read, ok := kinds[name.Value]
		switch {
		case name.Value == "key":
			r.addProblem(name.Line, "treatments", "is required in a file with a single experiment")
			return
		case !ok:
			r.addProblem(name.Line, name.Value, "is not a valid key: use layers, domains, segments, metrics, flags or experiments")
		case list.ShortTag() == "!!null":
		case list.Kind != yaml.SequenceNode:
			r.addProblem(list.Line, name.Value, "must be a list")
		default:
			for _, element := range list.Content {
				read(element)
			}
		}
	}
}

func (r *reader) addProblem(line int, field, reason string) {
	r.problems = append(r.problems, Problem{r.path, line, field, reason})
}

// addError records err as a problem at the line of the field that err names within node. For a *yamlfile.Error, which
// has its own line, node may be nil.
func (r *reader) addError(node *yaml.Node, err error) {
	if at, ok := errors.AsType[*yamlfile.Error](err); ok {
		if p, ok := errors.AsType[*problem.Problem](at.Err); ok {
			r.addProblem(at.Line, p.Field, p.Detail)
		} else {
			r.addProblem(max(at.Line, 1), "", at.Err.Error())
		}
		return
	}
	field, reason := "", err.Error()
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		field, reason = e.Field, e.Reason
	} else if p, ok := errors.AsType[*problem.Problem](err); ok {
		field, reason = p.Field, p.Detail
	}
	r.addProblem(lineOf(node, field, reason), field, reason)
}

// declare registers an object's key. For a duplicate key, it records a problem and returns false.
func (r *reader) declare(kind, key string, node *yaml.Node) bool {
	name := kind + " " + key
	if before, ok := r.declaredAt[name]; ok {
		r.addProblem(node.Line, "key", fmt.Sprintf("%s is already declared in %s", name, before))
		return false
	}
	r.declaredAt[name] = fmt.Sprintf("%s:%d", r.path, node.Line)
	if r.isExported {
		r.set.Exported = append(r.set.Exported, name)
	}
	return true
}

func (r *reader) readExperiment(node *yaml.Node) {
	e, err := r.parseExperiment(node)
	if err != nil {
		r.addError(node, locateUnknownField(node, err, func() error {
			_, err := r.parseExperiment(node)
			return err
		}))
	} else if r.declare("experiment", e.Key, node) {
		r.set.Experiments = append(r.set.Experiments, e)
	}
}

func (r *reader) parseExperiment(node *yaml.Node) (e Experiment, err error) {
	var in experiment.DefinitionInput
	text, err := yamlfile.ToJSON(node)
	if err == nil {
		text, e.State, err = extractState(text)
	}
	if err == nil {
		err = problem.Unmarshal(text, &in)
	}
	if err == nil {
		e.Definition, err = in.Parse()
	}
	if err == nil {
		err = checkFilters(node)
	}
	if err == nil {
		err = r.validateRule("eligible", e.Eligible)
	}
	for i := 0; err == nil && i < len(e.Metrics); i++ {
		err = r.validateFilters(fmt.Sprintf("metrics[%d].", i), e.Metrics[i])
	}
	return e, err
}

// extractState removes the field state from a definition and returns it separately, because the API changes states
// through other routes.
func extractState(text json.RawMessage) (json.RawMessage, experiment.State, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, "", errors.New("an experiment must be a mapping of fields")
	}
	raw, ok := fields["state"]
	if !ok {
		return text, "", nil
	}
	var name string
	_ = json.Unmarshal(raw, &name) // a non-string leaves name empty, which ParseState rejects
	state, err := experiment.ParseState(name)
	if err != nil {
		return nil, "", err
	}
	delete(fields, "state")
	text, err = json.Marshal(fields)
	return text, state, err
}

func (r *reader) validateRule(field, text string) error {
	if text == "" || r.rules == nil {
		return nil
	}
	if _, err := r.rules(text); err != nil {
		return &experiment.InvalidError{Field: field, Reason: err.Error()}
	}
	return nil
}

func (r *reader) readLayer(node *yaml.Node) {
	var l experiment.Layer
	if err := decode(node, &l, func() error { return l.Validate() }); err != nil {
		r.addError(node, err)
	} else if r.declare("layer", l.Key, node) {
		r.set.Layers = append(r.set.Layers, l)
	}
}

func (r *reader) readDomain(node *yaml.Node) {
	var d experiment.Domain
	err := decode(node, &d, func() error {
		if d.Parent == "" && d.Key != experiment.EveryoneDomain {
			d.Parent = experiment.EveryoneDomain
		}
		return d.Validate()
	})
	if err != nil {
		r.addError(node, err)
	} else if r.declare("domain", d.Key, node) {
		r.set.Domains = append(r.set.Domains, d)
	}
}

func (r *reader) readSegment(node *yaml.Node) {
	var g experiment.Segment
	err := decode(node, &g, func() error { return errors.Join(g.Validate(), r.validateRule("rule", g.Rule)) })
	if err != nil {
		r.addError(node, err)
	} else if r.declare("segment", g.Key, node) {
		r.set.Segments = append(r.set.Segments, g)
	}
}

// decode unmarshals node into the pointer into, and then calls validate. An error about an unknown field gets its line number.
func decode(node *yaml.Node, into any, validate func() error) error {
	unmarshal := func() error {
		text, err := yamlfile.ToJSON(node)
		if err != nil {
			return err
		}
		return problem.Unmarshal(text, into)
	}
	if err := unmarshal(); err != nil {
		return locateUnknownField(node, err, unmarshal)
	}
	return validate()
}
