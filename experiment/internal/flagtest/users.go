package flagtest

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// User is a sample user, with the data that a node would store about the user.
type User struct {
	Unit       experiment.Unit
	Attributes map[string]any
	Known      experiment.Known
}

// Users returns n users without assignments. They differ in the attributes country and plan, which some users lack, and every
// fifth user is in the segment "blocked".
func Users(n int) []*User {
	users := make([]*User, n)
	for i := range users {
		u := &User{Unit: experiment.Unit{Type: "user", ID: fmt.Sprint("user-", i)}, Attributes: map[string]any{"country": []string{"DE", "US", "FR"}[i%3]}}
		if i%7 > 0 {
			u.Attributes["plan"] = []string{"free", "gold"}[i%2]
		}
		if i%5 == 0 {
			u.Known.Lists = []int32{BlockedList}
		}
		users[i] = u
	}
	return users
}

// Request returns the user's request for all flags.
func (u *User) Request(s *experiment.Snapshot) experiment.Question {
	return s.AddFlagExperiments(experiment.Question{Unit: u.Unit, Attributes: u.Attributes, Flags: []string{experiment.AllFlags}})
}

// Evaluate returns a node's response to the user's request for all flags, and stores no assignment.
func (u *User) Evaluate(s *experiment.Snapshot, now time.Time) experiment.Answer {
	q := u.Request(s)
	decisions, _ := s.Decide(q, u.Known, now)
	return s.Respond(q, u.Known, decisions, now)
}

// Visit is Evaluate, but stores the new assignments.
func (u *User) Visit(s *experiment.Snapshot, now time.Time) experiment.Answer {
	_, fresh := s.Decide(u.Request(s), u.Known, now)
	u.Known.Assignments = append(u.Known.Assignments, fresh...)
	return u.Evaluate(s, now)
}
