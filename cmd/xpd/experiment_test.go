package main

import (
	"net/http"
	"strings"
	"testing"
)

func nestInLists(depth int, inner string) string {
	return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
}

func TestExperiment_costlyRules(t *testing.T) {
	t.Parallel()
	s := newRealShop(t)
	deep := "size(" + nestInLists(21, "1") + ") == 1"
	for _, rule := range []string{
		deep,
		nestInLists(12, "1") + ".all(x, size(" + nestInLists(12, "x") + ") == 1)",
		"name.matches('(?i)" + strings.Repeat("[b-ア]", 17) + "')",
	} {
		s.send("POST /v1/experiments?dry_run=1", twoTreatments("odd", `"eligible": "`+rule+`",`), http.StatusUnprocessableEntity, "but the limit is")
		s.send("PUT /v1/segments/odd", `{"rule": "`+rule+`"}`, http.StatusUnprocessableEntity, "but the limit is")
	}
	long := strings.Repeat("a == 1 || ", 300) + "name.matches('(?i)[а-я]') || size(" + nestInLists(20, "1") + ") == 1"
	s.send("POST /v1/experiments", twoTreatments("button", `"slots": [{"from": 0, "to": 10000}], "eligible": "`+long+`",`), http.StatusCreated)
	s.send("PATCH /v1/experiments/button", `{"eligible": "`+deep+`"}`, http.StatusUnprocessableEntity)

	// Rules that an earlier release stored keep working, and their objects can still be edited.
	s.sql(`UPDATE experiment_version SET definition = definition || '{"eligible": "` + deep + `"}';
		INSERT INTO segment (key, definition, version, list, listed, created_at, updated_at) VALUES ('old', '{"rule": "` + deep + `"}', 1, 0, 0, now(), now())`)
	s.send("PUT /v1/segments/old", `{"description": "odd", "rule": "`+deep+`"}`, http.StatusOK)
	s.send("PATCH /v1/experiments/button", `{"description": "odd"}`, http.StatusOK)
	s.xpd("experiment start button")
	s.send("POST /v1/treatments", `{"unit": {"type": "user", "id": "ann"}}`, http.StatusOK, `"assigned"`)
}

func TestExperiment_delete(t *testing.T) {
	t.Parallel()
	s := newRealShop(t)
	s.send("POST /v1/layers", `{"key": "other", "unit_type": "user"}`, http.StatusCreated)
	s.send("POST /v1/experiments", twoTreatments("button", ""), http.StatusCreated)
	s.send("POST /v1/experiments", strings.Replace(twoTreatments("child", `"requires": [{"experiment": "button"}],`), "page", "other", 1), http.StatusCreated)
	s.send("DELETE /v1/experiments/button", "", http.StatusUnprocessableEntity, "child")
	s.xpd("experiment archive child")
	s.xpd("experiment delete child", "deleted experiment child")
	s.send("DELETE /v1/experiments/button?dry_run=1", "", http.StatusNoContent)
	s.send("DELETE /v1/experiments/button", "", http.StatusNoContent)
	s.send("DELETE /v1/experiments/button", "", http.StatusNotFound)

	s.send("POST /v1/experiments", twoTreatments("button", ""), http.StatusCreated)
	s.xpd("experiment start button")
	s.send("DELETE /v1/experiments/button", "", http.StatusUnprocessableEntity, "archive")
}
