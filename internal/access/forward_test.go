package access_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
)

// The node n1, at 192.0.2.11, forwards a request from 192.0.2.1 to n2. Only a node can vouch for the client's address.
func TestForward(t *testing.T) {
	t.Parallel()
	n1, n2 := newGuardFixture(t, access.Options{}), newGuardFixture(t, access.Options{})
	auth := "Bearer " + n2.eva.text
	tests := []struct {
		name   string
		forge  http.Header // sent by the client to n1
		change func(*http.Request)
		want   string
	}{
		{name: "a forwarded request", want: "eva [dba] 192.0.2.1 true"},
		{
			name:  "a client that forges its address",
			forge: http.Header{"X-Xpd-Forwarded-For": {"198.51.100.1"}, "X-Forwarded-For": {"198.51.100.2"}},
			want:  "eva [dba] 192.0.2.1 true",
		},
		{
			name:  "a client that also forges the node token",
			forge: http.Header{"X-Xpd-Forwarded-For": {"198.51.100.1"}, "X-Xpd-Node-Token": {"guess"}},
			want:  "eva [dba] 192.0.2.1 true",
		},
		{
			name:   "an invalid node token at n2",
			change: func(r *http.Request) { r.Header.Set("X-Xpd-Node-Token", "guess") },
			want:   "eva [dba] 192.0.2.11 true",
		},
		{
			name:   "an invalid forwarded address",
			change: func(r *http.Request) { r.Header.Set("X-Xpd-Forwarded-For", "nobody") },
			want:   "eva [dba] 192.0.2.11 true",
		},
		{
			name:   "an IPv6 address with a zone",
			change: func(r *http.Request) { r.Header.Set("X-Xpd-Forwarded-For", "fe80::1%eth0") },
			want:   "eva [dba] fe80::1 true",
		},
	}
	for _, tt := range tests {
		in := httptest.NewRequest(http.MethodPost, "/cluster", nil)
		in.RemoteAddr = "192.0.2.1:1234"
		in.Header = tt.forge.Clone()
		if in.Header == nil {
			in.Header = http.Header{}
		}
		in.Header.Set("Authorization", auth)
		out := httptest.NewRequest(http.MethodPost, "/cluster", nil)
		out.RemoteAddr = "192.0.2.11:80"
		n1.guard.Forward(out, in)
		if tt.change != nil {
			tt.change(out)
		}
		w := httptest.NewRecorder()
		n2.handler.ServeHTTP(w, out)
		if w.Code != http.StatusOK || w.Body.String() != tt.want {
			t.Errorf("%s: status %d %s, want %s", tt.name, w.Code, w.Body, tt.want)
		}
	}
}

// Invalid tokens count towards the rate limit of the client, not of the node that forwards them.
func TestForward_countsTheClient(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	send := func(client, auth string) int {
		in := httptest.NewRequest(http.MethodPost, "/cluster", nil)
		in.RemoteAddr = client
		in.Header.Set("Authorization", auth)
		out := httptest.NewRequest(http.MethodPost, "/cluster", nil)
		out.RemoteAddr = "192.0.2.11:80"
		d.guard.Forward(out, in)
		if !d.guard.Forwarded(out) || d.guard.Forwarded(in) {
			t.Fatal("Forwarded() must be true only for the forwarded request")
		}
		w := httptest.NewRecorder()
		d.handler.ServeHTTP(w, out)
		return w.Code
	}
	last := 0
	for range 11 {
		last = send("192.0.2.1:1234", "Bearer x")
	}
	if last != http.StatusTooManyRequests {
		t.Errorf("the 11th guess: status %d, want 429", last)
	}
	if got := send("192.0.2.2:1234", "Bearer "+d.eva.text); got != http.StatusOK {
		t.Errorf("another client of the same node: status %d, want 200", got)
	}
}

// The request has no source address and two tokens, and the caller has copied all of its headers. Forward must remove these headers,
// so that the node does not appear to vouch for them.
func TestForward_withoutSourceAddress(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	in := httptest.NewRequest(http.MethodPost, "/cluster", nil)
	in.RemoteAddr = "@"
	in.Header = http.Header{"Authorization": {"Bearer a", "Bearer b"}, "X-Xpd-Node-Token": {"guess"}, "X-Xpd-Forwarded-For": {"198.51.100.1"}}
	out := httptest.NewRequest(http.MethodPost, "/cluster", nil)
	out.Header = in.Header.Clone()
	d.guard.Forward(out, in)
	if len(out.Header) > 0 {
		t.Errorf("the forwarded request has the headers %v, want none", out.Header)
	}
}

// A node can vouch for a user whom an authenticating proxy has signed in. A caller without the node token cannot.
func TestForward_vouched(t *testing.T) {
	t.Parallel()
	d := newGuardFixture(t, access.Options{})
	in := httptest.NewRequest(http.MethodPost, "/cluster", nil)
	in = in.WithContext(access.WithPreauthenticated(in.Context(), access.Principal{Name: "Ann & Co", Roles: []access.Role{access.RoleDBA}}))
	out := httptest.NewRequest(http.MethodPost, "/cluster", nil)
	d.guard.Forward(out, in)
	send := func(r *http.Request) (int, string) {
		w := httptest.NewRecorder()
		d.handler.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	if code, body := send(out); code != http.StatusOK || !strings.Contains(body, "Ann & Co") {
		t.Errorf("forwarded by a node: %d %s, want 200 and the user's name", code, body)
	}
	out.Header.Set("X-Xpd-Node-Token", "a guess")
	if code, body := send(out); code != http.StatusUnauthorized {
		t.Errorf("with an invalid node token: %d %s, want 401", code, body)
	}
}
