package simulation_test

import "context"

// storeFormat4 stores a feature flag with two versions, and the conclusion of a run. TestCompat_storedResults covers the
// interim analyses of format 4.
func (f format2) storeFormat4(ctx context.Context) {
	f.t.Helper()
	for _, request := range []string{
		`PUT /v1/flags/dark_mode {"default": false, "rules": [{"when": "country == \"DE\"", "value": true}]}`,
		`POST /v1/flags/dark_mode/switch-off`,
		`POST /v1/layers {"key": "footer", "unit_type": "reader"}`,
		`POST /v1/experiments {"key": "footer", "layer": "footer", "slots": [{"from": 0, "to": 10000}],
			"treatments": [{"key": "short", "control": true, "weight": 1}, {"key": "long", "weight": 1}]}`,
		`POST /v1/experiments/footer/start`,
		`POST /v1/experiments/footer/stop`,
		`PUT /v1/experiments/footer/conclusions/1 {"text": "Nobody reads the footer."}`,
	} {
		f.send(ctx, request)
	}
}

func (f format2) readFormat4(ctx context.Context) map[string]any {
	f.t.Helper()
	responses := map[string]any{}
	for _, request := range []string{"GET /v1/flags/dark_mode", "GET /v1/flags/dark_mode/versions", "GET /v1/experiments/footer/conclusions"} {
		responses[request] = f.send(ctx, request)
	}
	return responses
}
