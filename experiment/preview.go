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

// Preview returns a signed token that forces a treatment in every request that includes it, until the token expires.
// The signature needs the layer's salt, which only nodes and SDKs with a lease have. Preview returns ErrNotFound for an unknown
// experiment, and an *InvalidError for an unknown treatment.
func (s *Snapshot) Preview(key, treatment string, expires time.Time) (string, error) {
	e, ok := s.entries[key]
	if !ok {
		return "", ErrNotFound
	}
	if e.treatment(treatment) == nil {
		return "", invalid("treatment", "experiment %s has no treatment %q", key, treatment)
	}
	return strings.Join([]string{key, treatment, e.signPreview(treatment, expires)}, "."), nil
}

// signPreview returns the last part of a preview token: 8 bytes of expiry time and 16 bytes of signature, in base64.
func (e *entry) signPreview(treatment string, expires time.Time) string {
	until := binary.BigEndian.AppendUint64(nil, uint64(expires.Unix())) //nolint:gosec // the time is after 1970
	mac := hmac.New(sha256.New, e.layer.Salt)
	mac.Write(appendPrefixed(nil, "preview", e.Key, treatment, string(until)))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(until)[:len(until)+16])
}

// Previewed returns the assignment request q with the treatments that its preview tokens force, and a warning for each
// invalid token. An invalid token is not an error, so that the web page still works for users who follow an old link.
func (s *Snapshot) Previewed(q Question, now time.Time) (previewed Question, warnings []string) {
	for _, text := range q.Previews {
		f, reason := s.parsePreview(text, now)
		if reason != "" {
			warnings = append(warnings, "previews: "+reason)
			continue
		}
		q.Forced = append(slices.Clip(q.Forced), f)
	}
	return q, warnings
}

// parsePreview verifies a token of the form experiment.treatment.signature. reason says why the token is invalid, or is "".
func (s *Snapshot) parsePreview(text string, now time.Time) (f Forced, reason string) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return f, fmt.Sprintf("%.40q is not a valid preview token", text)
	}
	e, ok := s.entries[parts[0]]
	signed, err := base64.RawURLEncoding.DecodeString(parts[2])
	if !ok || err != nil || len(signed) < 8 {
		return f, fmt.Sprintf("%.40q is not a valid preview token", text)
	}
	expires := time.Unix(int64(binary.BigEndian.Uint64(signed)), 0) //nolint:gosec // the signature is verified below
	switch {
	case !hmac.Equal([]byte(parts[2]), []byte(e.signPreview(parts[1], expires))):
		return f, "the preview token for experiment " + e.Key + " was not issued by this cluster, or was modified"
	case !now.Before(expires):
		return f, "the preview token for experiment " + e.Key + " has expired"
	}
	return Forced{Experiment: e.ID, Treatment: parts[1]}, ""
}

// Spoiled returns the IDs of the live runs in which the unit has a stored assignment (in known) while the request q forces a
// treatment. The unit's behavior in such a run cannot be attributed to either treatment.
func (s *Snapshot) Spoiled(q Question, known Known) []int32 {
	var runs []int32
	for _, e := range s.entries {
		forced := func(f Forced) bool { return f.Experiment == e.ID }
		assigned := func(a Assignment) bool { return e.State.Live() && e.Run != nil && a.RunID == e.Run.ID }
		if slices.ContainsFunc(q.Forced, forced) && slices.ContainsFunc(known.Assignments, assigned) {
			runs = append(runs, e.Run.ID)
		}
	}
	return runs
}
