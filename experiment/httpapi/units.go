package httpapi

import (
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
	"github.com/xpd-platform/xpd/internal/problem"
)

const (
	maxKeys  = 1000            // experiments named in one request
	maxAhead = 5 * time.Minute // how far the clock of a client may be ahead
)

type unitJSON struct {
	Type string  `json:"type"`
	ID   sent.ID `json:"id"`
}

// domain returns an *experiment.InvalidError with field unit.type or unit.id.
func (u unitJSON) domain() (experiment.Unit, error) {
	return experiment.AdmitUnit(u.Type, string(u.ID))
}

type exposuresRequest struct {
	Unit        unitJSON `json:"unit"`
	Experiments []string `json:"experiments"`
	ExposedAt   *string  `json:"exposed_at"` // absent: now
	SentAt      *string  `json:"sent_at"`
}

type exposuresResponse struct {
	Exposures []exposureJSON `json:"exposures"`
	Warnings  []string       `json:"warnings,omitempty"`
}

type exposureJSON struct {
	Experiment string                     `json:"experiment"`
	Result     experiment.ExposureOutcome `json:"result"`
	ExposedAt  *time.Time                 `json:"exposed_at,omitempty"`
}

func (s *server) expose(w http.ResponseWriter, r *http.Request) error {
	var req exposuresRequest
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	unit, err := req.Unit.domain()
	if err != nil {
		return err
	}
	if err := checkSigned(r.Context(), unit); err != nil {
		return err
	}
	exposures, err := req.exposures(s.Now())
	if err != nil {
		return err
	}
	strict, err := flag(r, "strict")
	if err != nil {
		return err
	}
	odd := s.unitWarnings(unit)
	if strict && len(odd) > 0 {
		return refusalFor(odd[0])
	}
	results, err := s.Recorder.Expose(r.Context(), unit, exposures)
	if err != nil {
		return err
	}
	resp := exposuresResponse{Exposures: make([]exposureJSON, len(results)), Warnings: odd}
	for i, res := range results {
		resp.Exposures[i] = exposureJSON{
			Experiment: res.Experiment, Result: res.Outcome, ExposedAt: utcOrNil(res.At),
		}
	}
	return problem.WriteJSON(w, http.StatusOK, resp)
}

// exposures lists every experiment that the request names, once.
func (req exposuresRequest) exposures(now time.Time) ([]experiment.ExposureRequest, error) {
	if n := len(req.Experiments); n == 0 || n > maxKeys {
		return nil, invalid("experiments", "must be 1 to %d", maxKeys)
	}
	behind, err := clockBehind(req.SentAt, now)
	if err != nil {
		return nil, err
	}
	at := now
	if req.ExposedAt != nil {
		if at, err = experiment.ParseTime("exposed_at", *req.ExposedAt); err != nil {
			return nil, err
		}
		if at = at.Add(behind); at.After(now.Add(maxAhead)) {
			return nil, invalid("exposed_at", "is more than %s in the future", maxAhead)
		}
	}
	out := make([]experiment.ExposureRequest, 0, len(req.Experiments))
	seen := make(map[string]bool, len(req.Experiments))
	for _, key := range req.Experiments {
		if !seen[key] {
			seen[key] = true
			out = append(out, experiment.ExposureRequest{Experiment: key, At: at})
		}
	}
	return out, nil
}

type historyJSON struct {
	Unit        unitJSON         `json:"unit"`
	Assignments []assignmentJSON `json:"assignments"`
	Events      []pastEventJSON  `json:"events"`
	MoreEvents  bool             `json:"more_events"`
	Excluded    string           `json:"excluded,omitempty"`
	IDs         []unitJSON       `json:"ids,omitempty"`

	PageEvents map[string]string    `json:"page_events,omitempty"` // the sender, by the event's id
	Received   map[string]time.Time `json:"received,omitempty"`    // of purchases that name an order, likewise

	Attributes map[string]experiment.Value `json:"attributes,omitempty"`
}

type assignmentJSON struct {
	Experiment string     `json:"experiment"`
	Treatment  string     `json:"treatment"`
	Run        int        `json:"run"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at,omitempty"`
	Unit       *unitJSON  `json:"unit,omitempty"`
}

func (s *server) history(w http.ResponseWriter, r *http.Request) error {
	unit, raw, err := unitParam(r)
	if err != nil {
		return err
	}
	h, err := s.Recorder.UnitHistory(r.Context(), unit)
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, newHistoryJSON(raw, h))
}

func newHistoryJSON(raw unitJSON, h experiment.History) historyJSON {
	resp := historyJSON{
		Unit: raw, MoreEvents: h.MoreEvents, Excluded: h.Excluded, Attributes: h.Attributes, PageEvents: map[string]string{}, Received: map[string]time.Time{},
		Assignments: make([]assignmentJSON, len(h.Assignments)),
		Events:      make([]pastEventJSON, len(h.Events)),
	}
	for _, id := range h.IDs {
		resp.IDs = append(resp.IDs, unitJSON{id.Type, sent.ID(id.ID)})
	}
	// named says which id a row belongs to where that is a question.
	named := func(u experiment.Unit) *unitJSON {
		if len(h.IDs) == 0 {
			return nil
		}
		return &unitJSON{u.Type, sent.ID(u.ID)}
	}
	for i, a := range h.Assignments {
		resp.Assignments[i] = assignmentJSON{
			Experiment: a.Experiment, Treatment: a.Treatment, Run: a.Run, Version: a.Version,
			AssignedAt: a.AssignedAt.UTC(), Unit: named(a.Unit),
		}
		if a.ExposedAt != nil {
			resp.Assignments[i].ExposedAt = utcOrNil(*a.ExposedAt)
		}
	}
	for i, e := range h.Events {
		resp.Events[i] = newPastEvent(e)
		resp.Events[i].Unit = named(e.Unit)
		if e.Sender > experiment.SenderServer {
			resp.PageEvents[e.ID.String()] = e.Sender.String()
		}
		if at, ok := h.Received[e.ID]; ok {
			resp.Received[e.ID.String()] = at
		}
	}
	return resp
}

// unitParam returns the unit that the path names, also as it was sent.
func unitParam(r *http.Request) (unit experiment.Unit, raw unitJSON, err error) {
	if raw.Type, err = pathParam(r, "type"); err != nil {
		return unit, raw, err
	}
	id, err := pathParam(r, "id")
	if err != nil {
		return unit, raw, err
	}
	raw.ID = sent.ID(id)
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
		return "", invalid(name, "is not well escaped")
	}
	return plain, nil
}

// KeyParam returns the parameter key of the path, for routes here and in
// Options.Extra. What PostgreSQL could not even compare is the key of nothing: an
// experiment.ErrNotFound.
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
