package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

var jsonString = regexp.MustCompile(`("[\w.]+":)?("(?:[^"\\]|\\.)*")`) // Matches a JSON string, with its member name if it has one.

// serveRedacted returns a handler that responds with the result of read. Secrets in PostgreSQL settings that hold a
// shell command, such as archive_command, are redacted.
func serveRedacted[Out any](read func(*http.Request) (Out, error)) route.Handler {
	return route.Raw[route.None, Out](func(w http.ResponseWriter, r *http.Request) error {
		out, err := read(r)
		if err != nil {
			return err
		}
		return writeRedacted(w, http.StatusOK, out)
	})
}

// writeRedacted writes v as JSON, with the secrets in command settings redacted. It works on the encoded response,
// because commands appear in many places: settings, trials, findings and the stored history.
func writeRedacted(w http.ResponseWriter, status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	if pgcluster.NamesCommand(string(body)) {
		body = jsonString.ReplaceAllFunc(body, redactMember)
	}
	return problem.WriteJSON(w, status, json.RawMessage(body))
}

// redactMember redacts a match of jsonString if the match mentions a command setting.
func redactMember(member []byte) []byte {
	if !pgcluster.NamesCommand(string(member)) {
		return member
	}
	parts := jsonString.FindSubmatch(member)
	var text string
	_ = json.Unmarshal(parts[2], &text) // The string was just encoded, so it is valid.
	hidden, _ := json.Marshal(pgcluster.HideKeys(text))
	return slices.Concat(parts[1], hidden)
}

// redactSetting returns the value of a setting, with the secrets redacted if the setting is a command.
func redactSetting(name, value string) string {
	if pgcluster.NamesCommand(name) {
		return pgcluster.HideKeys(value)
	}
	return value
}
