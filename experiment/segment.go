package experiment

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// MaxRuleBytes is the maximum length of a targeting rule.
const MaxRuleBytes = 4096

// Segment is a saved audience. It contains the units that match its rule and the units on its list.
type Segment struct {
	ID int32 `json:"-"`

	Key         string `json:"key" jsonschema:"optional"`
	Description string `json:"description,omitempty" jsonschema:"maxLength=4096"`
	Rule        string `json:"rule,omitempty" jsonschema:"maxLength=4096"`
	Listed      int64  `json:"listed" jsonschema:"optional"` // The number of units on the list.
	List        int32  `json:"-"`                            // the ID of the list; 0 if there is none

	Version   int64     `json:"version,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`
}

// Validate returns an *InvalidError for the first invalid field.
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

// compiledSegment is a segment with its compiled rule.
type compiledSegment struct {
	Segment
	rule Rule // nil if the segment has only a list
}

type segmentResult struct {
	in  bool
	err error
}

// segmentMatcher returns the Facts.InSegment function for a rule. within lists the segments whose rules are being
// evaluated, to detect cycles. cache memoizes the results below the outermost segment, because segments that name
// another segment twice would otherwise double the work at each level. The outermost call passes nil for both.
func (a *evaluation) segmentMatcher(segments map[string]*compiledSegment, within []string, cache map[string]segmentResult) func(key string) (bool, error) {
	return func(key string) (bool, error) {
		s, ok := segments[key]
		if !ok {
			return false, fmt.Errorf("segment %q does not exist", key)
		}
		listed, known := a.isListed(s)
		if listed {
			return true, nil
		}
		in, err := a.matchSegmentRule(s, segments, within, cache)
		if _, uncompiled := s.rule.(failingRule); a.local != nil && !in && (uncompiled || !known) {
			a.local.needsNode = true
		}
		return in, err
	}
}

// isListed reports whether the unit is on the list of s. known is false if local evaluation lacks the list.
func (a *evaluation) isListed(s *compiledSegment) (listed, known bool) {
	switch {
	case s.List == 0:
		return false, true
	case a.local != nil:
		return a.local.Lists.contains(s.Key, a.question.Unit)
	}
	return slices.Contains(a.known.Lists, s.List), true
}

// matchSegmentRule evaluates the rule of s. The other arguments are those of segmentMatcher.
func (a *evaluation) matchSegmentRule(s *compiledSegment, segments map[string]*compiledSegment, within []string, cache map[string]segmentResult) (bool, error) {
	if s.rule == nil {
		return false, nil
	}
	if slices.Contains(within, s.Key) {
		return false, fmt.Errorf("segment %q refers to itself", s.Key)
	}
	if cached, ok := cache[s.Key]; ok {
		return cached.in, cached.err
	}
	nestedCache := cache
	if nestedCache == nil {
		nestedCache = map[string]segmentResult{}
	}
	in, err := s.rule.Match(Facts{
		Unit:       a.question.Unit,
		Attributes: a.question.Attributes,
		Stored:     a.question.Stored,
		InSegment:  a.segmentMatcher(segments, append(slices.Clip(within), s.Key), nestedCache),
	})
	if err != nil {
		in, err = false, fmt.Errorf("segment %q: %w", s.Key, err)
	}
	if cache != nil {
		cache[s.Key] = segmentResult{in, err}
	}
	return in, err
}

// compileWith compiles text, and returns nil if text is empty. If the text does not compile, perhaps because a later
// xpd wrote it, the audience is unknown and the returned rule fails on every evaluation.
func compileWith(compile func(string) (Rule, error), text string) Rule {
	if text == "" {
		return nil
	}
	if compile == nil {
		return failingRule{errors.New("this program does not support targeting rules")}
	}
	rule, err := compile(text)
	if err != nil {
		return failingRule{err}
	}
	return rule
}

// failingRule replaces a rule that could not be compiled. Match always returns the compile error.
type failingRule struct{ err error }

func (f failingRule) Match(Facts) (bool, error) { return false, f.err }
