package promotion

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// maxVersions limits the versions of an object that a merge looks at.
const maxVersions = 200

// History is the past of one object in the cluster.
type History struct {
	// Versions starts with the oldest version. A Definition is an experiment.Domain, Segment, SharedMetric, FeatureFlag or Experiment.
	Versions []Version[any]
	Deletion Change // the last deletion, if there was one
}

// Histories reads the past of objects.
type Histories interface {
	// ReadHistory returns an empty history for an unknown object.
	ReadHistory(ctx context.Context, kind, key string) (History, error)
	// FindPending returns the ID of the proposal or change request for the object's definition, or 0.
	FindPending(ctx context.Context, kind, key string) (int64, error)
}

// Input is what MergeSet compares.
type Input struct {
	wire.ApplyRequest

	Cluster   applyplan.Cluster
	Records   []Record
	Histories Histories
	Now       time.Time
}

// Result is the outcome of MergeSet.
type Result struct {
	Set             wire.DefinitionSet // the definitions that the cluster should have
	Kept, Conflicts []wire.Divergence  // with a preferred side, there are no conflicts
	// Replaced has, by object, the cluster's changes that the set replaces, because the object is not merged or the file is preferred.
	Replaced map[string][]wire.Divergence

	entries []entry
	leftOut []string // the objects whose changes would have lifted a hold
}

// MergeSet merges each object of the request with the cluster's object, if the request asks for that.
func MergeSet(ctx context.Context, in Input) (Result, error) {
	m := &setMerger{Input: in, records: map[recordKey]Record{}, deleted: map[string]Change{}, Result: Result{Replaced: map[string][]wire.Divergence{}}}
	for _, r := range in.Records {
		m.records[recordKey{r.Object, r.IsExported}] = r
	}
	m.newUsers = m.findNewUsers()
	m.Set.Layers = in.Layers // A layer cannot change.
	for _, merge := range []func(context.Context) error{m.mergeFields, m.mergeFlags, m.mergeExperiments} {
		if err := merge(ctx); err != nil {
			return Result{}, err
		}
	}
	return m.Result, nil
}

type setMerger struct {
	Input
	Result

	records  map[recordKey]Record
	newUsers map[string]string
	deleted  map[string]Change // the objects that stay deleted although a definition has begun to use them
}

// subject is one object of a set.
type subject[T any] struct {
	kind, key string
	rules     Kind[T]
	file      T
	cluster   *T     // nil if the cluster lacks the object
	version   int64  // of the cluster's object
	owner     string // of the cluster's object, or of the file's new object

	// convert returns a Definition of the history in the form of file. The default is a type assertion.
	convert func(stored any, base *T) T
	// adjust, if not nil, changes the object before the merge.
	adjust func(o *Object[T])
}

func (s subject[T]) name() string { return s.kind + " " + s.key }

func (m *setMerger) mergeFields(ctx context.Context) (err error) {
	m.Set.Domains, err = mergeByFields(ctx, m, applyplan.KindDomain, m.Domains, m.Cluster.Domains,
		func(d experiment.Domain) (string, int64) { return d.Key, d.Version })
	if err != nil {
		return err
	}
	m.Set.Segments, err = mergeByFields(ctx, m, applyplan.KindSegment, m.Segments, m.Cluster.Segments,
		func(g experiment.Segment) (string, int64) { return g.Key, g.Version })
	if err != nil {
		return err
	}
	m.Set.Metrics, err = mergeByFields(ctx, m, applyplan.KindMetric, m.Metrics, m.Cluster.Metrics,
		func(s experiment.SharedMetric) (string, int64) { return s.Key, s.Version })
	return err
}

func mergeByFields[T any](ctx context.Context, m *setMerger, kind string, files, stored []T, identify func(T) (key string, version int64)) (merged []T, _ error) {
	for _, file := range files {
		s := subject[T]{kind: kind, rules: Fields[T](), file: file}
		s.key, _ = identify(file)
		for i := range stored {
			if key, version := identify(stored[i]); key == s.key {
				s.cluster, s.version = &stored[i], version
			}
		}
		definition, err := mergeObject(ctx, m, s)
		if err != nil {
			return nil, err
		}
		if definition != nil {
			merged = append(merged, *definition)
		}
	}
	return merged, nil
}

func (m *setMerger) mergeFlags(ctx context.Context) error {
	states := map[string]experiment.State{}
	for _, e := range m.Cluster.Experiments {
		isDeclared := slices.ContainsFunc(m.Experiments, func(d wire.DeclaredExperiment) bool { return d.Key == e.Key })
		if e.State != experiment.StateDraft || !isDeclared {
			states[e.Key] = e.State
		}
	}
	stored := map[string]*experiment.FlagStatus{}
	for i, f := range m.Cluster.Flags {
		if f.Version != 0 { // Otherwise the flag is only proposed.
			stored[f.Key] = &m.Cluster.Flags[i]
		}
	}
	for _, file := range m.Flags {
		s := subject[experiment.FlagDefinition]{kind: applyplan.KindFlag, key: file.Key, rules: Flags(states, m.Now), file: file, owner: file.Owner}
		s.convert = func(stored any, _ *experiment.FlagDefinition) experiment.FlagDefinition {
			f, _ := stored.(experiment.FeatureFlag)
			return f.FlagDefinition
		}
		if f := stored[file.Key]; f != nil {
			s.cluster, s.version, s.owner = &f.FlagDefinition, f.Version, f.Owner
		}
		definition, err := mergeObject(ctx, m, s)
		if err != nil {
			return err
		}
		if definition != nil {
			m.Set.Flags = append(m.Set.Flags, definition.Normalize())
		}
	}
	return nil
}

// mergeObject returns the definition that the cluster should have, or nil if the object stays deleted.
func mergeObject[T any](ctx context.Context, m *setMerger, s subject[T]) (*T, error) {
	file, err := json.Marshal(s.file)
	if err != nil {
		return nil, fmt.Errorf("encode the %s: %w", s.name(), err)
	}
	e := entry{Record: m.findRecord(s.name()), owner: s.owner, version: s.version, file: string(file), prefer: Side(m.Prefer)}
	if e.WaitingID != 0 {
		id, err := m.Histories.FindPending(ctx, s.kind, s.key)
		if err != nil {
			return nil, err
		}
		e.isPending = id == e.WaitingID
	}
	defer func() { m.entries = append(m.entries, e) }()
	if s.cluster != nil {
		if isEqual, err := s.rules.Equal(*s.cluster, s.file); err != nil || isEqual {
			return &s.file, err
		}
	}
	o, err := readObject(ctx, m.Histories, s, &e)
	if err != nil {
		return nil, fmt.Errorf("read the history of the %s: %w", s.name(), err)
	}
	if e.prefer == "" && e.Waiting == e.file && e.isPending { // The same change is still waiting, so its conflicts are resolved.
		e.prefer = Side(e.WaitingPrefer)
	}
	isMerged := m.IsMerged(s.name())
	o.NewUser = m.newUsers[s.name()]
	merged, err := s.rules.Merge(o, e.prefer)
	if err != nil {
		return nil, fmt.Errorf("merge the %s: %w", s.name(), err)
	}
	if isMerged && e.prefer == PreferCluster {
		merged = keepDeletions(m, s, o, merged)
	}
	if err := m.addDivergences(ctx, s.name(), merged.Divergences, e.prefer); err != nil || !isMerged {
		return &s.file, err
	}
	return merged.Definition, nil
}

// addDivergences sorts the divergences of an object into the result.
func (m *setMerger) addDivergences(ctx context.Context, object string, divergences []Divergence, prefer Side) error {
	for _, d := range divergences {
		e := findItem(m.Cluster.Experiments, func(e experiment.Experiment) bool { return e.Key == d.experiment })
		if e.Run != nil { // The experiment's start or stop keeps its rule, unless the rule has changed since.
			change, err := m.findStateChange(ctx, e)
			if err != nil {
				return err
			}
			if change.At.After(d.At) {
				d.Change = change
			}
		}
		out := wire.Divergence{Object: object, Part: d.Part, Cluster: d.Cluster, File: d.File, Author: d.Author, Reason: d.Reason, At: d.At.UTC()}
		switch {
		case !m.IsMerged(object), d.IsConflict && prefer == PreferFile:
			m.Replaced[object] = append(m.Replaced[object], out)
		case d.IsConflict && prefer == "":
			m.Conflicts = append(m.Conflicts, out)
		default:
			m.Kept = append(m.Kept, out)
		}
	}
	return nil
}

// readObject collects the states of s. If the waiting definition of e has taken effect, it becomes the base.
func readObject[T any](ctx context.Context, histories Histories, s subject[T], e *entry) (o Object[T], _ error) {
	h, err := histories.ReadHistory(ctx, s.kind, s.key)
	if err != nil {
		return o, err
	}
	if n := len(h.Versions); n > 0 {
		e.version = cmp.Or(e.version, h.Versions[n-1].Number)
	}
	read := func() (Object[T], error) {
		base, err := decodeRecord[T](e.Applied)
		o := Object[T]{File: s.file, Base: base, Cluster: s.cluster, Deletion: h.Deletion}
		for _, v := range h.Versions[max(0, len(h.Versions)-maxVersions):] {
			definition, _ := v.Definition.(T)
			if s.convert != nil {
				definition = s.convert(v.Definition, base)
			}
			o.History = append(o.History, Version[T]{Change: v.Change, Number: v.Number, Definition: definition})
		}
		if s.adjust != nil {
			s.adjust(&o)
		}
		return o, err
	}
	if o, err = read(); err != nil || e.Waiting == "" {
		return o, err
	}
	waiting, err := decodeRecord[T](e.Waiting)
	if err != nil {
		return o, err
	}
	later := slices.DeleteFunc(slices.Clone(o.History), func(v Version[T]) bool { return v.Number <= e.WaitingVersion })
	if tookEffect, err := s.rules.TookEffect(o.Base, *waiting, later, Side(e.WaitingPrefer)); err != nil || !tookEffect {
		return o, err
	}
	e.Record = e.withApplied(e.Waiting)
	return read()
}
