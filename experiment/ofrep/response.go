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

// flagError is an error in the format of OFREP.
//
//openapi:name FlagFailure
type flagError struct {
	status int

	Key      string    `json:"key,omitempty"` // The key of the flag, if the request named one.
	Code     string    `json:"errorCode"`
	Details  string    `json:"errorDetails"`
	Metadata *struct{} `json:"metadata,omitempty"` // Present with the key. The Java provider requires the field, and the Kotlin provider rejects it.
}

func (f *flagError) Error() string { return f.Code + ": " + f.Details }

// toFlagError maps an error to its OFREP form. It uses only the statuses that OFREP clients know: they would report a
// 503 as a malformed response, but they back off after a 429.
func toFlagError(err error) *flagError {
	if f, ok := errors.AsType[*flagError](err); ok {
		return f
	}
	if p, ok := errors.AsType[*problem.Problem](err); ok {
		return &flagError{status: http.StatusBadRequest, Code: codeParse, Details: p.Detail}
	}
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return &flagError{status: http.StatusBadRequest, Code: codeContext, Details: e.Field + " " + e.Reason}
	}
	switch {
	case errors.Is(err, flags.ErrNoFlag):
		return &flagError{status: http.StatusNotFound, Code: codeNoFlag, Details: err.Error()}
	case errors.Is(err, flags.ErrNoTarget):
		return &flagError{status: http.StatusBadRequest, Code: codeNoTarget, Details: err.Error()}
	case errors.Is(err, experiment.ErrOverloaded):
		return &flagError{status: http.StatusTooManyRequests, Code: codeGeneral, Details: "the node is overloaded: retry later or on another node"}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		details := "the database did not respond in time: retry later or on another node"
		if e, ok := errors.AsType[problem.Classified](err); ok { // An edge names its own cause.
			details = e.Error()
		}
		return &flagError{status: http.StatusInternalServerError, Code: codeGeneral, Details: details}
	}
	return &flagError{status: http.StatusInternalServerError, Code: codeGeneral, Details: "internal error: see the node's log for details"}
}

// handle adapts h to an http.HandlerFunc that applies Timeout and writes errors in the OFREP format.
func (s *Server) handle(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), s.Timeout+s.Longer())
		defer cancel()
		err := h(w, r.WithContext(ctx))
		if err == nil {
			return
		}
		f := *toFlagError(err)
		if f.Key = flagKey(r); f.Key != "" {
			f.Metadata = &struct{}{}
		}
		if f.status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		if f.status == http.StatusInternalServerError && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
			s.Logger.ErrorContext(ctx, "flag evaluation failed", "error", err)
		}
		if err := problem.WriteJSON(w, f.status, adaptToProvider(r, f)); err != nil {
			s.Logger.ErrorContext(ctx, "cannot encode the OFREP error response", "error", err)
		}
	}
}

// checkETag sets the ETag of a response and reports whether it matches If-None-Match. The ETag is a hash of the token
// and all evaluations. It therefore also changes with the context, which is needed because clients keep their ETag when
// only attributes change.
func checkETag(w http.ResponseWriter, r *http.Request, body []byte, token string) bool {
	hash := sha256.New()
	hash.Write([]byte(token))
	hash.Write(body)
	tag := hex.EncodeToString(hash.Sum(nil)[:16])
	w.Header().Set("ETag", `"`+tag+`"`)
	for given := range strings.SplitSeq(r.Header.Get("If-None-Match"), ",") {
		// Compressing proxies make ETags weak, and some clients drop the quotes.
		if strings.Trim(strings.TrimPrefix(strings.TrimSpace(given), "W/"), `"`) == tag {
			return true
		}
	}
	return false
}
