package recommend

import (
	"cmp"
	"errors"
	"reflect"
	"time"

	"github.com/xpd-platform/xpd/recommend/wire"
)

// ErrSuperseded ends a training whose model was changed or rolled back in the meantime, or whose work another node has
// taken over.
var ErrSuperseded = errors.New("the training was superseded")

// State is the lifecycle state of one model. It is stored as JSON, and every transition is safe to retry.
type State struct {
	Settings wire.ModelSettings `json:"settings"`
	Serving  *Version           `json:"serving,omitempty"` // the version that serves recommendations; nil before the first training
	Other    *Version           `json:"other,omitempty"`   // the version that served before, which is stored for a rollback
	Numbered int                `json:"numbered"`          // the highest version number assigned so far

	Asked    int64 `json:"asked"`    // the number of requested trainings
	Answered int64 `json:"answered"` // the number of requested trainings that have finished

	Run   *Run      `json:"run,omitempty"`   // the training in progress, or nil
	Next  time.Time `json:"next,omitzero"`   // the time of the next scheduled training; zero if there is none
	Error string    `json:"error,omitempty"` // the error of the last training, if it failed
}

// Version is a trained model version that has been stored completely.
type Version struct {
	wire.ModelVersion

	ID string `json:"id"` // the ID of the run that trained the version
}

// Run is a training that has started. The node that started it may have failed since.
type Run struct {
	ID    string    `json:"id"`
	Began time.Time `json:"began"`
	Asked int64     `json:"asked"` // the value of State.Asked when the run started
	Doing string    `json:"doing"` // the current step, for display
}

// Held reports whether the model was rolled back to its older version, which suspends scheduled training.
func (s *State) Held() bool {
	return s.Serving != nil && s.Other != nil && s.Serving.Version < s.Other.Version
}

// Apply sets new settings, with defaults filled in by Complete. It requests a training if the settings have changed or no
// training has succeeded yet. A change of only the training interval does not request one, so that setting it to never
// freezes a model.
func (s *State) Apply(settings wire.ModelSettings) {
	previous := s.Settings
	previous.Every, s.Settings = settings.Every, settings
	switch every := s.trainingInterval(); {
	case !reflect.DeepEqual(previous, settings):
		s.Run = nil
		s.Ask()
	case s.Serving == nil:
		if s.Asked == s.Answered {
			s.Ask()
		}
	case every == 0:
		s.Next = time.Time{}
	case s.Error == "" || s.Next.IsZero():
		s.Next = s.Serving.TrainedAt.Add(every)
	}
}

// Ask requests a training. A run that has already started does not satisfy the request.
func (s *State) Ask() { s.Asked++ }

// Due reports whether a training should start. The caller must not be training this model itself, so an existing Run
// was abandoned by another node or by an earlier process.
func (s *State) Due(now time.Time) bool {
	return s.Run != nil || s.Asked > s.Answered || !s.Held() && !s.Next.IsZero() && !now.Before(s.Next)
}

// Begin starts a run, which replaces any earlier run. It returns ErrSuperseded if no training is due.
func (s *State) Begin(id string, now time.Time) error {
	if !s.Due(now) {
		return ErrSuperseded
	}
	s.Run = &Run{ID: id, Began: now, Asked: s.Asked, Doing: "reading events"}
	return nil
}

// Progress records the current step of a run. It returns ErrSuperseded if the run is not the current one.
func (s *State) Progress(id, step string) error {
	if s.Run == nil || s.Run.ID != id {
		return ErrSuperseded
	}
	s.Run.Doing = step
	return nil
}

// TakeOver completes a run and makes its version the serving version. The previous version is kept for a rollback.
func (s *State) TakeOver(id string, trained wire.ModelVersion, now time.Time) error {
	if s.Serving != nil && s.Serving.ID == id {
		return nil
	}
	if err := s.Progress(id, ""); err != nil {
		return err
	}
	s.Numbered++
	trained.Version, trained.TrainedAt, trained.Seconds = s.Numbered, now, now.Sub(s.Run.Began).Round(time.Millisecond).Seconds()
	s.Serving, s.Other = &Version{trained, id}, s.Serving
	s.Answered, s.Run, s.Error, s.Next = s.Run.Asked, nil, "", time.Time{}
	if every := s.trainingInterval(); every > 0 {
		s.Next = now.Add(every)
	}
	return nil
}

// Fail records a failed run and leaves the versions unchanged. It schedules a retry after 50 times the run's duration,
// but after at least a minute and at most the training interval.
func (s *State) Fail(id, reason string, now time.Time) error {
	if err := s.Progress(id, ""); err != nil {
		return err
	}
	pause := max(time.Minute, 50*now.Sub(s.Run.Began))
	s.Answered, s.Run, s.Error, s.Next = s.Run.Asked, nil, reason, time.Time{}
	if every := s.trainingInterval(); every > 0 {
		s.Next = now.Add(min(pause, every))
	}
	return nil
}

func (s *State) trainingInterval() time.Duration {
	every, _ := time.ParseDuration(s.Settings.Every) // "never" does not parse, and yields 0
	return every
}

// Serve selects the serving version. A rollback to the older version cancels running and requested trainings, which
// would undo the rollback.
func (s *State) Serve(version int) error {
	switch {
	case s.Serving == nil:
		return invalid("version", "does not exist, because the model has not been trained yet")
	case s.Serving.Version == version:
		return nil
	case s.Other == nil:
		return invalid("version", "must be %d, which is the model's only version", s.Serving.Version)
	case s.Other.Version != version:
		return invalid("version", "must be one of the two stored versions, %d or %d", s.Serving.Version, s.Other.Version)
	}
	if s.Serving, s.Other = s.Other, s.Serving; s.Held() {
		s.Run, s.Answered = nil, s.Asked
	}
	return nil
}

// Kept returns the IDs of the runs whose stored model data is still needed: both versions and the current run. An ID may be empty.
func (s *State) Kept() []string {
	return []string{cmp.Or(s.Serving, &Version{}).ID, cmp.Or(s.Other, &Version{}).ID, cmp.Or(s.Run, &Run{}).ID}
}

// Shown returns the state as the API presents it.
func (s *State) Shown(name string) wire.Model {
	m := wire.Model{Name: name, Settings: s.Settings, Error: s.Error, NextTraining: s.Next, Asked: s.Asked, Answered: s.Answered, State: "untrained"}
	if s.Serving != nil {
		m.Serving, m.State = &s.Serving.ModelVersion, "serving"
	}
	if s.Other != nil {
		m.Other = &s.Other.ModelVersion
	}
	switch {
	case s.Run != nil:
		m.State, m.Progress, m.NextTraining = "training", s.Run.Doing, time.Time{}
	case s.Asked > s.Answered:
		m.State, m.Progress, m.NextTraining = "training", "queued", time.Time{}
	case s.Held():
		m.State, m.NextTraining = "held", time.Time{}
	case s.Error != "":
		m.State = "failing"
	}
	return m
}
