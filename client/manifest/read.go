// Package manifest keeps experiments in files, as teams do who review them like code: it
// reads layers, domains, segments, shared metrics and experiments from YAML or JSON, says in which line
// something is wrong, compares them with what a cluster has, and makes it so.
//
// A file lists them under the names layers, domains, segments, metrics and experiments, in the form of
// the HTTP API. An experiment may also say in which state it should be.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// Problem is something wrong in a file.
type Problem struct { //nolint:errname // people read it, no program matches it
	File   string `json:"file"`
	Line   int    `json:"line"`
	Field  string `json:"field,omitempty"`
	Reason string `json:"reason"`
}

func (p Problem) Error() string {
	if p.Field == "" {
		return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Reason)
	}
	return fmt.Sprintf("%s:%d: %s: %s", p.File, p.Line, p.Field, p.Reason)
}

// Set is all that files declare.
type Set struct {
	Domains     []experiment.Domain
	Segments    []experiment.Segment
	Layers      []experiment.Layer
	Metrics     []experiment.SharedMetric
	Experiments []Experiment
}

// Experiment is a definition with the state that it should be in; empty: whatever it is.
type Experiment struct {
	experiment.Definition
	State experiment.State
}

// Rules compiles the text of a rule, to find out whether it is one.
type Rules func(text string) (experiment.Rule, error)

// Read reads files and, of folders, all files that end in .yaml, .yml or .json. All that is
// wrong is returned, not only the first.
func Read(paths []string, rules Rules) (Set, []Problem) {
	r := reader{rules: rules, places: map[string]string{}}
	for _, path := range paths {
		err := filepath.WalkDir(path, func(file string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && strings.HasPrefix(entry.Name(), ".") && file != path:
				return filepath.SkipDir
			case entry.IsDir(), file != path && !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(file)):
				return nil
			}
			return r.file(file)
		})
		if err != nil {
			r.problems = append(r.problems, Problem{File: path, Reason: err.Error()})
		}
	}
	return r.set, r.problems
}

// Parse is Read for the text of one file.
func Parse(name string, text []byte, rules Rules) (Set, []Problem) {
	r := reader{rules: rules, places: map[string]string{}}
	r.text(name, text)
	return r.set, r.problems
}

type reader struct {
	rules    Rules
	path     string
	set      Set
	places   map[string]string // where each key was declared
	problems []Problem
}

func (r *reader) file(path string) error {
	text, err := os.ReadFile(path)
	if err == nil {
		r.text(path, text)
	}
	return err
}

func (r *reader) text(path string, text []byte) {
	r.path = path
	defer r.blameBlanks(text, len(r.problems))
	documents := yaml.NewDecoder(bytes.NewReader(bytes.TrimPrefix(text, []byte("\ufeff"))))
	for {
		var doc yaml.Node
		err := documents.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			line, reason := syntaxError(err, text)
			r.wrong(line, "", reason)
			return
		}
		r.document(doc.Content[0])
	}
}

func (r *reader) document(top *yaml.Node) {
	if top.Kind != yaml.MappingNode {
		r.wrong(top.Line, "", "want lists called layers, domains, segments, metrics and experiments")
		return
	}
	if child(top, "treatments") != nil || child(top, "factors") != nil { // a file for each experiment
		r.experiment(top)
		return
	}
	kinds := map[string]func(*yaml.Node){"layers": r.layer, "domains": r.domain, "segments": r.segment, "metrics": r.metric, "experiments": r.experiment}
	for i := 0; i < len(top.Content); i += 2 {
		name, list := top.Content[i], top.Content[i+1]
		read, ok := kinds[name.Value]
		switch {
		case !ok:
			r.wrong(name.Line, name.Value, "is none of layers, domains, segments, metrics and experiments")
		case list.ShortTag() == "!!null":
		case list.Kind != yaml.SequenceNode:
			r.wrong(list.Line, name.Value, "must be a list")
		default:
			for _, one := range list.Content {
				read(one)
			}
		}
	}
}

func (r *reader) wrong(line int, field, reason string) {
	r.problems = append(r.problems, Problem{r.path, line, field, reason})
}

// refuse says what is wrong with node, in the line of the field that an error names.
func (r *reader) refuse(node *yaml.Node, err error) {
	if at, ok := errors.AsType[lineError](err); ok {
		if p, ok := errors.AsType[*problem.Problem](at.err); ok {
			r.wrong(at.line, p.Field, p.Detail)
		} else {
			r.wrong(at.line, "", at.err.Error())
		}
		return
	}
	field, reason := "", err.Error()
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		field, reason = e.Field, e.Reason
	} else if p, ok := errors.AsType[*problem.Problem](err); ok {
		field, reason = p.Field, p.Detail
	}
	r.wrong(lineOf(node, field, reason), field, reason)
}

// declare notes that a key is there, and reports whether it is the first one.
func (r *reader) declare(kind, key string, node *yaml.Node) bool {
	name := kind + " " + key
	if before, ok := r.places[name]; ok {
		r.wrong(node.Line, "key", fmt.Sprintf("%s is declared in %s already", name, before))
		return false
	}
	r.places[name] = fmt.Sprintf("%s:%d", r.path, node.Line)
	return true
}

func (r *reader) experiment(node *yaml.Node) {
	e, err := r.parseExperiment(node)
	if err != nil {
		r.refuse(node, placed(node, err, func() error {
			_, err := r.parseExperiment(node)
			return err
		}))
	} else if r.declare("experiment", e.Key, node) {
		r.set.Experiments = append(r.set.Experiments, e)
	}
}

func (r *reader) parseExperiment(node *yaml.Node) (e Experiment, err error) {
	var in experiment.DefinitionInput
	text, err := toJSON(node, 0)
	if err == nil {
		text, e.State, err = takeState(text)
	}
	if err == nil {
		err = problem.Unmarshal(text, &in)
	}
	if err == nil {
		e.Definition, err = in.Parse()
	}
	if err == nil {
		err = r.rule("eligible", e.Eligible)
	}
	return e, err
}

// takeState parts the state, which the API changes otherwise, from the definition.
func takeState(text json.RawMessage) (json.RawMessage, experiment.State, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, "", errors.New("must be an experiment")
	}
	raw, ok := fields["state"]
	if !ok {
		return text, "", nil
	}
	var name string
	_ = json.Unmarshal(raw, &name) // what is no text is no state either
	state, err := experiment.ParseState(name)
	if err != nil {
		return nil, "", err
	}
	delete(fields, "state")
	text, err = json.Marshal(fields)
	return text, state, err
}

func (r *reader) rule(field, text string) error {
	if text == "" || r.rules == nil {
		return nil
	}
	if _, err := r.rules(text); err != nil {
		return &experiment.InvalidError{Field: field, Reason: err.Error()}
	}
	return nil
}

func (r *reader) layer(node *yaml.Node) {
	var l experiment.Layer
	if err := decode(node, &l, func() error { return l.Validate() }); err != nil {
		r.refuse(node, err)
	} else if r.declare("layer", l.Key, node) {
		r.set.Layers = append(r.set.Layers, l)
	}
}

func (r *reader) domain(node *yaml.Node) {
	var d experiment.Domain
	err := decode(node, &d, func() error {
		if d.Parent == "" && d.Key != experiment.EveryoneDomain {
			d.Parent = experiment.EveryoneDomain
		}
		return d.Validate()
	})
	if err != nil {
		r.refuse(node, err)
	} else if r.declare("domain", d.Key, node) {
		r.set.Domains = append(r.set.Domains, d)
	}
}

func (r *reader) segment(node *yaml.Node) {
	var g experiment.Segment
	err := decode(node, &g, func() error { return errors.Join(g.Validate(), r.rule("rule", g.Rule)) })
	if err != nil {
		r.refuse(node, err)
	} else if r.declare("segment", g.Key, node) {
		r.set.Segments = append(r.set.Segments, g)
	}
}

func decode(node *yaml.Node, into any, validate func() error) error {
	unmarshal := func() error {
		text, err := toJSON(node, 0)
		if err != nil {
			return err
		}
		return problem.Unmarshal(text, into)
	}
	if err := unmarshal(); err != nil {
		return placed(node, err, unmarshal)
	}
	return validate()
}
