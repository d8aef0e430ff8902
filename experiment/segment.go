package experiment

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// MaxRuleBytes bounds the text of a rule.
const MaxRuleBytes = 4096

// Segment is a saved group of units: those that its rule matches, and those on its list.
type Segment struct {
	ID int32 `json:"-"`

	Key         string `json:"key"`
	Description string `json:"description,omitempty"`
	Rule        string `json:"rule,omitempty"`
	Listed      int64  `json:"listed"` // units on its list
	List        int32  `json:"-"`      // which list that is, 0: none

	Version   int64     `json:"version,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
}

// Validate returns an *InvalidError for the first part that can never be accepted.
func (s Segment) Validate() error {
	if reason := checkKey(s.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if len(s.Description) > maxDescription {
		return invalid("description", "must be at most %d bytes long", maxDescription)
	}
	return validateRule("rule", s.Rule)
}

func validateRule(field, text string) error {
	if len(text) > MaxRuleBytes {
		return invalid(field, "must be at most %d bytes long", MaxRuleBytes)
	}
	return nil
}

// segmentTable is a segment with its rule ready to run.
type segmentTable struct {
	Segment
	rule Rule // nil if it has only a list
}

type segmentAnswer struct {
	in  bool
	err error
}

// inSegment returns how a rule finds out about segments. Those in whose rules it stands are
// named by within, so that none asks for itself for ever. Below the outermost of them each is asked
// once, or segments that name others twice would double the work with every level.
func (a *assigning) inSegment(all map[string]*segmentTable, within []string, answers map[string]segmentAnswer) func(key string) (bool, error) {
	return func(key string) (bool, error) {
		s, ok := all[key]
		if ok && a.alone != nil {
			a.alone.asksFor(s)
		}
		switch {
		case !ok:
			return false, fmt.Errorf("there is no segment %q", key)
		case s.List != 0 && slices.Contains(a.known.Lists, s.List):
			return true, nil
		case s.rule == nil:
			return false, nil
		case slices.Contains(within, key):
			return false, fmt.Errorf("segment %q asks for itself", key)
		}
		if known, ok := answers[key]; ok {
			return known.in, known.err
		}
		below := answers
		if below == nil {
			below = map[string]segmentAnswer{}
		}
		in, err := s.rule.Match(Facts{
			Unit:       a.question.Unit,
			Attributes: a.question.Attributes,
			Stored:     a.question.Stored,
			InSegment:  a.inSegment(all, append(slices.Clip(within), key), below),
		})
		if err != nil {
			in, err = false, fmt.Errorf("segment %q: %w", key, err)
		}
		if answers != nil {
			answers[key] = segmentAnswer{in, err}
		}
		return in, err
	}
}

// compileWith returns text as a rule, nil if it is empty. One that does not compile, perhaps
// because a later xpd wrote it, fails whenever it is asked, as nobody can tell who it means.
func compileWith(compile func(string) (Rule, error), text string) Rule {
	if text == "" {
		return nil
	}
	if compile == nil {
		return failing{errors.New("this program has no rules")}
	}
	rule, err := compile(text)
	if err != nil {
		return failing{err}
	}
	return rule
}

type failing struct{ err error }

func (f failing) Match(Facts) (bool, error) { return false, f.err }
