package httpapi

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

const (
	maxKeys      = 1000            // experiments named in one request
	maxClockSkew = 5 * time.Minute // how far the clock of a client may be ahead
)

// unitInput is a unit as a client sends it. Unlike the documented wire.Unit, it also accepts an integer as the ID.
//
// The types named …Input keep times and nested values undecoded, so that an error names its field and affects no other row.
type unitInput struct {
	Type string         `json:"type"`
	ID   clientinput.ID `json:"id"`
}

// echo returns the unit as the client sent it.
func (u unitInput) echo() wire.Unit { return wire.Unit{Type: u.Type, ID: string(u.ID)} }

// toUnit validates the unit. It returns an *experiment.InvalidError with the field unit.type or unit.id.
func (u unitInput) toUnit() (experiment.Unit, error) {
	return experiment.AdmitUnit(u.Type, string(u.ID))
}

// exposuresInput is the request body that the API documents as wire.ExposuresRequest.
type exposuresInput struct {
	Unit        unitInput      `json:"unit"`
	Experiments []string       `json:"experiments"`
	ExposedAt   *string        `json:"exposed_at"` // the default is now
	SentAt      *string        `json:"sent_at"`
	Runs        map[string]int `json:"runs"`
}

func (s *server) recordExposures(w http.ResponseWriter, r *http.Request) error {
	var req exposuresInput
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	unit, err := req.Unit.toUnit()
	if err != nil {
		return err
	}
	if err := checkSigned(r.Context(), unit); err != nil {
		return err
	}
	now := s.Now()
	offset, err := clockOffset(r, req.SentAt, now)
	if err != nil {
		return err
	}
	exposures, err := req.toRequests(r.Context(), now, offset)
	if err != nil {
		return err
	}
	strict, err := boolParam(r, "strict")
	if err != nil {
		return err
	}
	warns := s.unitWarnings(unit)
	if strict && len(warns) > 0 {
		return warningToError(warns[0])
	}
	results, err := s.Recorder.Expose(r.Context(), unit, exposures)
	if err != nil {
		return err
	}
	resp := wire.ExposuresResponse{Exposures: make([]wire.Exposure, len(results)), Warnings: warns}
	for i, res := range results {
		resp.Exposures[i] = wire.Exposure{
			Experiment: res.Experiment, Result: res.Outcome, ExposedAt: utcOrNil(res.At), Pending: res.Pending,
		}
	}
	return problem.WriteJSON(w, http.StatusOK, resp)
}

// toRequests returns one request for each distinct experiment. The offset corrects the client's clock.
func (req exposuresInput) toRequests(ctx context.Context, now time.Time, offset time.Duration) ([]experiment.ExposureRequest, error) {
	if n := len(req.Experiments); n == 0 || n > maxKeys {
		return nil, invalid("experiments", "must have 1 to %d entries, but has %d", maxKeys, n)
	}
	at := now
	if req.ExposedAt != nil {
		var err error
		if at, err = experiment.ParseTime("exposed_at", *req.ExposedAt); err != nil {
			return nil, err
		}
		if at = at.Add(offset); at.After(now.Add(maxClockSkew)) {
			return nil, invalid("exposed_at", "is more than %s in the future", maxClockSkew)
		}
	}
	untrusted := req.ExposedAt == nil || senderOf(ctx) != experiment.SenderServer
	out := make([]experiment.ExposureRequest, 0, len(req.Experiments))
	seen := make(map[string]bool, len(req.Experiments))
	for _, key := range req.Experiments {
		if !seen[key] {
			seen[key] = true
			out = append(out, experiment.ExposureRequest{Experiment: key, At: at, Untrusted: untrusted, Run: req.Runs[key]})
		}
	}
	return out, nil
}

func (s *server) getHistory(r *route.Request) (wire.History, error) {
	unit, raw, err := unitParam(r.Request)
	if err != nil {
		return wire.History{}, err
	}
	h, err := s.Recorder.UnitHistory(r.Context(), unit)
	if err != nil {
		return wire.History{}, err
	}
	return encodeHistory(raw, h), nil
}

func encodeHistory(raw wire.Unit, h experiment.History) wire.History {
	resp := wire.History{
		Unit: raw, Assignments: make([]wire.Assignment, len(h.Assignments)), Events: make([]wire.Event, len(h.Events)),
		MoreEvents: h.MoreEvents, MissingMonths: h.MissingMonths, Excluded: h.Excluded,
		Attributes: map[string]any{}, PageEvents: map[string]string{}, Received: map[string]time.Time{}, ValidFrom: map[string]time.Time{},
	}
	for name, value := range h.Attributes {
		resp.Attributes[name] = value
	}
	for _, id := range h.IDs {
		resp.IDs = append(resp.IDs, wire.Unit(id))
	}
	// Rows name their unit only in the history of a merged identity.
	named := func(u experiment.Unit) wire.Unit {
		if len(h.IDs) == 0 {
			return wire.Unit{}
		}
		return wire.Unit(u)
	}
	for i, a := range h.Assignments {
		resp.Assignments[i] = wire.Assignment{
			Experiment: a.Experiment, Treatment: a.Treatment, Run: a.Run, Version: a.Version,
			AssignedAt: a.AssignedAt.UTC(), Unit: named(a.Unit), Attributes: a.Attributes,
		}
		if a.ExposedAt != nil {
			resp.Assignments[i].ExposedAt = utcOrNil(*a.ExposedAt)
		}
	}
	for i, e := range h.Events {
		resp.Events[i] = encodeEvent(e)
		resp.Events[i].Unit = named(e.Unit)
		if e.Sender > experiment.SenderServer { // A browser sent the event.
			resp.PageEvents[e.ID.String()] = e.Sender.String()
		}
		if at, ok := h.Received[e.ID]; ok {
			resp.Received[e.ID.String()] = at
		}
		if h.Imported[e.ID] {
			resp.Imported = append(resp.Imported, e.ID.String())
		}
		if !e.ChangedAt.IsZero() {
			resp.ValidFrom[e.ID.String()] = e.ChangedAt
		}
	}
	return resp
}

// unitParam returns the unit in the path, both parsed and as it was sent.
func unitParam(r *http.Request) (unit experiment.Unit, raw wire.Unit, err error) {
	if raw.Type, err = pathParam(r, "type"); err != nil {
		return unit, raw, err
	}
	id, err := pathParam(r, "id")
	if err != nil {
		return unit, raw, err
	}
	raw.ID = id
	unit, err = experiment.ParseUnit(raw.Type, id)
	return unit, raw, err
}

// pathParam returns the value of a path parameter. chi leaves it escaped if the
// path has escapes that matter, such as a slash inside an id.
func pathParam(r *http.Request, name string) (string, error) {
	value := chi.URLParam(r, name)
	if r.URL.RawPath == "" {
		return value, nil
	}
	plain, err := url.PathUnescape(value)
	if err != nil {
		return "", invalid(name, "has invalid percent-encoding")
	}
	return plain, nil
}

// KeyParam returns the path parameter key, for the routes of this package and of Options.Tables. It returns
// experiment.ErrNotFound for text that PostgreSQL would reject, which cannot be a key.
func KeyParam(r *http.Request) (string, error) {
	key, err := pathParam(r, "key")
	if err != nil {
		return "", err
	}
	if !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return "", experiment.ErrNotFound
	}
	return key, nil
}

func utcOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}
