package httpapi_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// memStore is an in-memory implementation of the API's stores. It uses the real domain logic, and its changes are
// atomic.
type memStore struct {
	now func() time.Time
	// If before is set, it runs at the start of a call and can fail or block the call.
	before func(context.Context) error

	mu          sync.Mutex
	layers      map[string]experiment.Layer
	experiments map[string]experiment.Experiment
	past        map[string][]experiment.Version
	assigned    map[experiment.Unit][]experiment.Assignment
	exposed     map[exposureKey]time.Time
	events      map[experiment.EventID]experiment.Event
	lastRun     int32
}

type exposureKey struct {
	unit experiment.Unit
	run  int32
}

func newMemStore(now func() time.Time) *memStore {
	return &memStore{
		now:         now,
		layers:      map[string]experiment.Layer{},
		experiments: map[string]experiment.Experiment{},
		past:        map[string][]experiment.Version{},
		assigned:    map[experiment.Unit][]experiment.Assignment{},
		exposed:     map[exposureKey]time.Time{},
		events:      map[experiment.EventID]experiment.Event{},
	}
}

// enter runs the before hook and then locks m.mu. If enter returns nil, the caller must unlock m.mu.
func (m *memStore) enter(ctx context.Context) error {
	if m.before != nil {
		if err := m.before(ctx); err != nil {
			return err
		}
	}
	m.mu.Lock()
	return nil
}

func byKey[V any](in map[string]V) []V {
	out := make([]V, 0, len(in))
	for _, key := range slices.Sorted(maps.Keys(in)) {
		out = append(out, in[key])
	}
	return out
}

func salt(key string) []byte {
	sum := sha256.Sum256([]byte(key))
	return sum[:16]
}

func (m *memStore) CreateLayer(ctx context.Context, l experiment.Layer) (experiment.Layer, error) {
	if err := m.enter(ctx); err != nil {
		return l, err
	}
	defer m.mu.Unlock()
	if _, ok := m.layers[l.Key]; ok {
		return l, experiment.ErrExists
	}
	l.ID, l.Salt, l.CreatedAt = int32(len(m.layers)+1), salt("layer "+l.Key), m.now()
	m.layers[l.Key] = l
	return l, nil
}

func (m *memStore) Layer(ctx context.Context, key string) (experiment.Layer, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Layer{}, err
	}
	defer m.mu.Unlock()
	l, ok := m.layers[key]
	if !ok {
		return l, experiment.ErrNotFound
	}
	return l, nil
}

func (m *memStore) Layers(ctx context.Context) ([]experiment.Layer, error) {
	if err := m.enter(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	return byKey(m.layers), nil
}

func (m *memStore) CreateExperiment(ctx context.Context, d experiment.Definition) (experiment.Experiment, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Experiment{}, err
	}
	defer m.mu.Unlock()
	e, err := experiment.New(d, m.now())
	if err != nil {
		return e, err
	}
	if _, ok := m.experiments[d.Key]; ok {
		return e, experiment.ErrExists
	}
	if _, ok := m.layers[d.Layer]; !ok {
		return e, &experiment.InvalidError{Field: "layer", Reason: "does not exist"}
	}
	if err := e.CheckSlots(byKey(m.experiments)); err != nil {
		return e, err
	}
	e.ID = int32(len(m.experiments) + 1)
	return m.save(ctx, e), nil
}

func (m *memStore) Experiment(ctx context.Context, key string) (experiment.Experiment, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Experiment{}, err
	}
	defer m.mu.Unlock()
	return m.find(key, 0)
}

// find returns an experiment and checks its version, unless version is 0. The caller must hold m.mu.
func (m *memStore) find(key string, version int64) (experiment.Experiment, error) {
	e, ok := m.experiments[key]
	if !ok {
		return e, experiment.ErrNotFound
	}
	if version != 0 && e.Version != version {
		return e, experiment.ErrConflict
	}
	return e, nil
}

func (m *memStore) Experiments(ctx context.Context) ([]experiment.Experiment, error) {
	if err := m.enter(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	return byKey(m.experiments), nil
}

func (m *memStore) ReviseExperiment(ctx context.Context, d experiment.Definition, version int64) (experiment.Experiment, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Experiment{}, err
	}
	defer m.mu.Unlock()
	e, err := m.find(d.Key, version)
	if err != nil {
		return e, err
	}
	if e, err = e.Revise(d, m.now()); err != nil {
		return e, err
	}
	if err := e.CheckSlots(byKey(m.experiments)); err != nil {
		return e, err
	}
	return m.save(ctx, e), nil
}

// save stores e as a new version, unless the request is a dry run. The caller must hold m.mu.
func (m *memStore) save(ctx context.Context, e experiment.Experiment) experiment.Experiment {
	note, all := experiment.NoteOf(ctx), m.past[e.Key]
	if note.DryRun {
		return e
	}
	v := experiment.Version{Experiment: e, Author: note.Author, Reason: note.Reason}
	if len(all) > 0 {
		old := &all[len(all)-1].Experiment
		v.Changes = experiment.Changes(old, &e, m.enrolled(old))
	}
	m.past[e.Key] = append(all, v)
	m.experiments[e.Key] = e
	return e
}

func (m *memStore) enrolled(e *experiment.Experiment) (n int64) {
	for _, rows := range m.assigned {
		if e.Run != nil && slices.ContainsFunc(rows, func(a experiment.Assignment) bool { return a.RunID == e.Run.ID }) {
			n++
		}
	}
	return n
}

func (m *memStore) Versions(_ context.Context, key string) ([]experiment.Version, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.past[key]) == 0 {
		return nil, experiment.ErrNotFound
	}
	return slices.Clone(m.past[key]), nil
}

func (m *memStore) Enrolled(_ context.Context, e experiment.Experiment) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.enrolled(&e), nil
}

func (m *memStore) MoveExperiment(ctx context.Context, key string, to experiment.State, version int64) (experiment.Experiment, error) {
	return m.StepExperiment(ctx, key, experiment.Step{To: to}, version)
}

func (m *memStore) StepExperiment(ctx context.Context, key string, step experiment.Step, version int64) (experiment.Experiment, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Experiment{}, err
	}
	defer m.mu.Unlock()
	e, err := m.find(key, version)
	if err != nil {
		return e, err
	}
	if e, err = e.Take(step, m.now()); err != nil {
		return e, err
	}
	if e.Run != nil && e.Run.ID == 0 {
		m.lastRun++
		e.Run.ID, e.Run.Salt = m.lastRun, salt(strings.Repeat("run ", e.Run.No)+key)
	}
	return m.save(ctx, e), nil
}

func (m *memStore) Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error) {
	a, err := m.Decide(ctx, experiment.Question{Unit: u, Experiments: keys})
	return a.Decisions, err
}

func (m *memStore) Decide(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.Answer{}, err
	}
	defer m.mu.Unlock()
	snap, err := experiment.NewSnapshot(1, byKey(m.layers), byKey(m.experiments))
	if err != nil {
		return experiment.Answer{}, err
	}
	decisions, fresh := snap.Decide(q, experiment.Known{Assignments: m.assigned[q.Unit]}, m.now())
	if q.Trace == nil {
		m.assigned[q.Unit] = append(m.assigned[q.Unit], fresh...)
	}
	return snap.Answer(q.Unit, decisions), nil
}

func (m *memStore) Expose(ctx context.Context, u experiment.Unit, reqs []experiment.ExposureRequest) ([]experiment.ExposureResult, error) {
	if err := m.enter(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	out := make([]experiment.ExposureResult, len(reqs))
	for i, req := range reqs {
		out[i] = m.expose(u, req)
	}
	return out, nil
}

func (m *memStore) expose(u experiment.Unit, req experiment.ExposureRequest) experiment.ExposureResult {
	res := experiment.ExposureResult{Experiment: req.Experiment, Outcome: experiment.ExposureNotAssigned}
	e, ok := m.experiments[req.Experiment]
	switch {
	case !ok:
		res.Outcome = experiment.ExposureUnknownExperiment
		return res
	case e.Run == nil || !slices.ContainsFunc(m.assigned[u], func(a experiment.Assignment) bool { return a.RunID == e.Run.ID }):
		return res
	}
	key := exposureKey{u, e.Run.ID}
	res.At, res.Outcome = m.exposed[key], experiment.ExposureAlready
	if res.At.IsZero() {
		res.At, res.Outcome = req.At, experiment.ExposureConfirmed
		m.exposed[key] = req.At
	}
	return res
}

func (m *memStore) Record(ctx context.Context, events []experiment.Event) ([]experiment.EventResult, error) {
	if err := m.enter(ctx); err != nil {
		return nil, err
	}
	defer m.mu.Unlock()
	out := make([]experiment.EventResult, len(events))
	for i, e := range events {
		out[i] = experiment.EventResult{ID: e.ID, Outcome: experiment.EventAccepted}
		if _, ok := m.events[e.ID]; ok {
			out[i].Outcome = experiment.EventDuplicate
			continue
		}
		m.events[e.ID] = e
	}
	return out, nil
}

func (m *memStore) UnitHistory(ctx context.Context, u experiment.Unit) (experiment.History, error) {
	if err := m.enter(ctx); err != nil {
		return experiment.History{}, err
	}
	defer m.mu.Unlock()
	h := experiment.History{Unit: u}
	for _, a := range m.assigned[u] {
		for _, e := range m.experiments {
			if e.Run == nil || e.Run.ID != a.RunID {
				continue
			}
			arm := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.No == a.Treatment })
			past := experiment.PastAssignment{
				Experiment: e.Key, Treatment: e.Treatments[arm].Key, Run: e.Run.No, Version: a.Version, AssignedAt: a.At,
			}
			if at, ok := m.exposed[exposureKey{u, a.RunID}]; ok {
				past.ExposedAt = &at
			}
			h.Assignments = append(h.Assignments, past)
		}
	}
	for _, e := range m.events {
		if e.Unit == u {
			h.Events = append(h.Events, e)
		}
	}
	slices.SortFunc(h.Events, func(a, b experiment.Event) int {
		return cmp.Or(b.OccurredAt.Compare(a.OccurredAt), cmp.Compare(a.ID.String(), b.ID.String()))
	})
	return h, nil
}
