package daemon

import "testing"

func TestRedactPath(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/":                                      "/",
		"/v1/series":                             "/v1/series",
		"/v1/import/events/part":                 "/v1/import/events/part",
		"/v1/experiments/button/report":          "/v1/experiments/button/report",
		"/v1/experiments/button/testers/user/me": "/v1/experiments/…",
		"/v1/units/user/ann@example.com":         "/v1/units/…",
	} {
		if got := redactPath(path); got != want {
			t.Errorf("redactPath(%q) = %q, want %q", path, got, want)
		}
	}
}
