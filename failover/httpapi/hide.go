package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

var jsonString = regexp.MustCompile(`("[\w.]+":)?("(?:[^"\\]|\\.)*")`) // with its name, if it has one

// writeForPeople answers without the keys in commands. It works on the encoded answer, because
// commands are quoted in many places: settings, trials, findings, and history that is stored.
func writeForPeople(w http.ResponseWriter, status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	if pgcluster.NamesCommand(string(body)) {
		body = jsonString.ReplaceAllFunc(body, hideKeys)
	}
	return problem.WriteJSON(w, status, json.RawMessage(body))
}

func hideKeys(member []byte) []byte {
	if !pgcluster.NamesCommand(string(member)) {
		return member
	}
	parts := jsonString.FindSubmatch(member)
	var text string
	_ = json.Unmarshal(parts[2], &text) // it was just encoded
	hidden, _ := json.Marshal(pgcluster.HideKeys(text))
	return slices.Concat(parts[1], hidden)
}

// shown returns the value of a setting as people see it.
func shown(name, value string) string {
	if pgcluster.NamesCommand(name) {
		return pgcluster.HideKeys(value)
	}
	return value
}
