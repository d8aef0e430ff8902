package recommend

import (
	"cmp"
	"errors"
	"reflect"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// ErrSuperseded ends a training whose model was changed or went back meanwhile, or was taken over by another node.
var ErrSuperseded = errors.New("the training is superseded")

// State is the life of one model. It is stored as JSON, and each step may be taken twice.
type State struct {
	Settings client.ModelSettings `json:"settings"`
	Serving  *Version             `json:"serving,omitempty"`
	Other    *Version             `json:"other,omitempty"`
	Numbered int                  `json:"numbered"` // the last number that a version got

	Asked    int64 `json:"asked"`
	Answered int64 `json:"answered"`

	Run   *Run      `json:"run,omitempty"`
	Next  time.Time `json:"next,omitzero"` // when it is trained unasked; zero: never
	Error string    `json:"error,omitempty"`
}

// Version is a model that is stored whole.
type Version struct {
	client.ModelVersion

	ID string `json:"id"` // of the run that has made it
}

// Run is a training that has begun. Its node may be gone.
type Run struct {
	ID    string    `json:"id"`
	Began time.Time `json:"began"`
	Asked int64     `json:"asked"` // what it answers
	Doing string    `json:"doing"`
}

// Held reports whether somebody has gone back to the older version.
func (s *State) Held() bool {
	return s.Serving != nil && s.Other != nil && s.Serving.Version < s.Other.Version
}

// Apply takes settings that are Complete. It asks for a training if they learn something else, or if
// none has succeeded so far. How often to train is no reason: that is how a model is frozen.
func (s *State) Apply(settings client.ModelSettings) {
	was := s.Settings
	was.Every, s.Settings = settings.Every, settings
	switch every := s.every(); {
	case !reflect.DeepEqual(was, settings):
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

// Ask asks for a training that begins after now.
func (s *State) Ask() { s.Asked++ }

// Due reports whether the node that trains should begin, if it is at no training of this model:
// then a Run is one that another node, or its own last process, has left.
func (s *State) Due(now time.Time) bool {
	return s.Run != nil || s.Asked > s.Answered || !s.Held() && !s.Next.IsZero() && !now.Before(s.Next)
}

// Begin takes the place of any run before.
func (s *State) Begin(id string, now time.Time) error {
	if !s.Due(now) {
		return ErrSuperseded
	}
	s.Run = &Run{ID: id, Began: now, Asked: s.Asked, Doing: "reads events"}
	return nil
}

// Progress says what a run is doing.
func (s *State) Progress(id, doing string) error {
	if s.Run == nil || s.Run.ID != id {
		return ErrSuperseded
	}
	s.Run.Doing = doing
	return nil
}

// TakeOver lets what a run has made serve. What served until now is the way back.
func (s *State) TakeOver(id string, made client.ModelVersion, now time.Time) error {
	if s.Serving != nil && s.Serving.ID == id {
		return nil
	}
	if err := s.Progress(id, ""); err != nil {
		return err
	}
	s.Numbered++
	made.Version, made.TrainedAt, made.Seconds = s.Numbered, now, now.Sub(s.Run.Began).Round(time.Millisecond).Seconds()
	s.Serving, s.Other = &Version{made, id}, s.Serving
	s.Answered, s.Run, s.Error, s.Next = s.Run.Asked, nil, "", time.Time{}
	if every := s.every(); every > 0 {
		s.Next = now.Add(every)
	}
	return nil
}

// Fail leaves the versions as they are. The next try comes soon, but tries take at most a fiftieth of the time.
func (s *State) Fail(id, why string, now time.Time) error {
	if err := s.Progress(id, ""); err != nil {
		return err
	}
	pause := max(time.Minute, 50*now.Sub(s.Run.Began))
	s.Answered, s.Run, s.Error, s.Next = s.Run.Asked, nil, why, time.Time{}
	if every := s.every(); every > 0 {
		s.Next = now.Add(min(pause, every))
	}
	return nil
}

func (s *State) every() time.Duration {
	every, _ := time.ParseDuration(s.Settings.Every) // never: 0
	return every
}

// Serve lets a version answer. Going back calls off all training, which would undo it.
func (s *State) Serve(version int) error {
	switch {
	case s.Serving == nil:
		return invalid("version", "is none that is kept: the model was never trained")
	case s.Serving.Version == version:
		return nil
	case s.Other == nil:
		return invalid("version", "must be %d, the only one so far", s.Serving.Version)
	case s.Other.Version != version:
		return invalid("version", "must be one of the two that are kept, %d or %d", s.Serving.Version, s.Other.Version)
	}
	if s.Serving, s.Other = s.Other, s.Serving; s.Held() {
		s.Run, s.Answered = nil, s.Asked
	}
	return nil
}

// Kept returns the ids of the runs whose parts are needed.
func (s *State) Kept() []string {
	return []string{cmp.Or(s.Serving, &Version{}).ID, cmp.Or(s.Other, &Version{}).ID, cmp.Or(s.Run, &Run{}).ID}
}

// Shown is the state as people see it.
func (s *State) Shown(name string) client.Model {
	m := client.Model{Name: name, Settings: s.Settings, Error: s.Error, NextTraining: s.Next, Asked: s.Asked, Answered: s.Answered, State: "untrained"}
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
		m.State, m.Progress, m.NextTraining = "training", "waits for its turn", time.Time{}
	case s.Held():
		m.State, m.NextTraining = "held", time.Time{}
	case s.Error != "":
		m.State = "failing"
	}
	return m
}
