package experiment

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Preview returns a text that gives a treatment to everybody who sends it with a Question,
// until it expires. Its signature needs a salt that only nodes and processes with a lease have. It returns
// ErrNotFound for an experiment that does not exist, and an *InvalidError for a treatment.
func (s *Snapshot) Preview(key, treatment string, expires time.Time) (string, error) {
	e, ok := s.entries[key]
	if !ok {
		return "", ErrNotFound
	}
	if e.treatment(treatment) == nil {
		return "", invalid("treatment", "%s has no treatment %q", key, treatment)
	}
	return strings.Join([]string{key, treatment, e.sign(treatment, expires)}, "."), nil
}

// sign returns when a preview expires and the proof that xpd said so.
func (e *entry) sign(treatment string, expires time.Time) string {
	until := binary.BigEndian.AppendUint64(nil, uint64(expires.Unix())) //nolint:gosec // of this century
	mac := hmac.New(sha256.New, e.layer.Salt)
	mac.Write(appendPrefixed(nil, "preview", e.Key, treatment, string(until)))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(until)[:len(until)+16])
}

// Previewed returns q with the treatments that its previews give, and what is wrong with those
// that give none. That must not keep the page from those who follow an old link.
func (s *Snapshot) Previewed(q Question, now time.Time) (previewed Question, warnings []string) {
	for _, text := range q.Previews {
		f, reason := s.previewed(text, now)
		if reason != "" {
			warnings = append(warnings, "previews: "+reason)
			continue
		}
		q.Forced = append(slices.Clip(q.Forced), f)
	}
	return q, warnings
}

func (s *Snapshot) previewed(text string, now time.Time) (f Forced, reason string) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return f, fmt.Sprintf("%.40q is none", text)
	}
	e, ok := s.entries[parts[0]]
	proof, err := base64.RawURLEncoding.DecodeString(parts[2])
	if !ok || err != nil || len(proof) < 8 {
		return f, fmt.Sprintf("%.40q is none", text)
	}
	expires := time.Unix(int64(binary.BigEndian.Uint64(proof)), 0) //nolint:gosec // the signature tells
	switch {
	case !hmac.Equal([]byte(parts[2]), []byte(e.sign(parts[1], expires))):
		return f, "that of " + e.Key + " was not made here, or was changed"
	case !now.Before(expires):
		return f, "that of " + e.Key + " has expired"
	}
	return Forced{Experiment: e.ID, Treatment: parts[1]}, ""
}

// Spoiled returns the runs in which a unit is assigned while its question forces a treatment.
// Nobody can tell which of the two makes it do what it does.
func (s *Snapshot) Spoiled(q Question, known Known) []int32 {
	var runs []int32
	for _, e := range s.entries {
		forced := func(f Forced) bool { return f.Experiment == e.ID }
		assigned := func(a Assignment) bool { return e.Run != nil && a.RunID == e.Run.ID }
		if slices.ContainsFunc(q.Forced, forced) && slices.ContainsFunc(known.Assignments, assigned) {
			runs = append(runs, e.Run.ID)
		}
	}
	return runs
}
