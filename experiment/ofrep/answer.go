package ofrep

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
	"github.com/xpd-platform/xpd/internal/problem"
)

// Error codes of the protocol.
const (
	codeParse    = "PARSE_ERROR"
	codeNoTarget = "TARGETING_KEY_MISSING"
	codeContext  = "INVALID_CONTEXT"
	codeNoFlag   = "FLAG_NOT_FOUND"
	codeGeneral  = "GENERAL"
)

// failure is an error as the protocol has it.
type failure struct {
	status int

	Key      string   `json:"key,omitempty"` // of the flag, if it was one
	Code     string   `json:"errorCode"`
	Details  string   `json:"errorDetails"`
	Metadata struct{} `json:"metadata"` // the Java provider fails without one
}

func (f *failure) Error() string { return f.Code + ": " + f.Details }

// failureOf is the table from errors to the protocol. Its clients know no other status than
// these: with 503 they would say that the answer is broken. After 429 they wait.
func failureOf(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if p, ok := errors.AsType[*problem.Problem](err); ok {
		return &failure{status: http.StatusBadRequest, Code: codeParse, Details: p.Detail}
	}
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return &failure{status: http.StatusBadRequest, Code: codeContext, Details: e.Field + " " + e.Reason}
	}
	switch {
	case errors.Is(err, flags.ErrNoFlag):
		return &failure{status: http.StatusNotFound, Code: codeNoFlag, Details: err.Error()}
	case errors.Is(err, flags.ErrNoTarget):
		return &failure{status: http.StatusBadRequest, Code: codeNoTarget, Details: err.Error()}
	case errors.Is(err, experiment.ErrOverloaded):
		return &failure{status: http.StatusTooManyRequests, Code: codeGeneral, Details: "too many requests are waiting: try again, or at another node"}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &failure{status: http.StatusInternalServerError, Code: codeGeneral, Details: "the database did not answer in time: try again, or at another node"}
	}
	return &failure{status: http.StatusInternalServerError, Code: codeGeneral, Details: "something broke: the log of the node says what"}
}

// handle turns h into a handler that answers its errors, and ends its context after Timeout.
func (s *Server) handle(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), s.Timeout+s.Longer())
		defer cancel()
		err := h(w, r.WithContext(ctx))
		if err == nil {
			return
		}
		f := *failureOf(err)
		f.Key = flagKey(r)
		if f.status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		if f.status == http.StatusInternalServerError && ctx.Err() == nil {
			s.Logger.ErrorContext(ctx, "flag not evaluated", "error", err)
		}
		if err := problem.WriteJSON(w, f.status, f); err != nil {
			s.Logger.ErrorContext(ctx, "failure not encoded", "error", err)
		}
	}
}

// isKnown tags an answer, and reports whether the client has it. The tag is that of all flags, so
// that it changes with the context too: clients keep theirs when only attributes change.
func isKnown(w http.ResponseWriter, r *http.Request, all []byte, token string) bool {
	sum := sha256.Sum256(append([]byte(token), all...))
	tag := hex.EncodeToString(sum[:16])
	w.Header().Set("ETag", `"`+tag+`"`)
	for given := range strings.SplitSeq(r.Header.Get("If-None-Match"), ",") {
		// Proxies that pack answers make tags weak, and some clients lose the quotes.
		if strings.Trim(strings.TrimPrefix(strings.TrimSpace(given), "W/"), `"`) == tag {
			return true
		}
	}
	return false
}
