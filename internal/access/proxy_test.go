package access_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
)

func TestParseProxy_rejectsInvalidInput(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ from, header, role string }{
		"a host name":        {"proxy.example", "X-User", "dba"},
		"all addresses":      {"0.0.0.0/0", "X-User", "dba"},
		"all IPv6 addresses": {"::/0", "X-User", "dba"},
		"no header":          {"10.0.0.9", "", "dba"},
		"two headers":        {"10.0.0.9", "X-User, X-Mail", "dba"},
		"no such role":       {"10.0.0.9", "X-User", "ann=king"},
		"a node":             {"10.0.0.9", "X-User", "node"},
	} {
		if _, err := access.ParseProxy([]string{tt.from}, tt.header, []string{tt.role}); err == nil {
			t.Errorf("ParseProxy() accepts the invalid case %q", name)
		}
	}
	if _, err := access.ParseProxy([]string{"10.0.0.9"}, "X-User", []string{"dba", "assign"}); err == nil {
		t.Error("ParseProxy() accepts two lists of default roles")
	}
}

func TestProxy_Person(t *testing.T) {
	t.Parallel()
	p, err := access.ParseProxy([]string{"10.0.0.9", "10.1.0.0/16"}, "X-Forwarded-User", []string{"experimenter", "cn=eva=dba,experimenter"})
	if err != nil {
		t.Fatal(err)
	}
	ann := access.Principal{Name: "ann@shop.example", Roles: []access.Role{access.RoleExperimenter}}
	for name, tt := range map[string]struct {
		peer   string
		header http.Header
		want   access.Principal
		wrong  bool
	}{
		"the proxy":               {"10.0.0.9:1", http.Header{"X-Forwarded-User": {ann.Name}}, ann, false},
		"a proxy in the network":  {"[::ffff:10.1.2.3]:1", http.Header{"X-Forwarded-User": {ann.Name}}, ann, false},
		"a user with own roles":   {"10.0.0.9:1", http.Header{"X-Forwarded-User": {"cn=eva"}}, access.Principal{Name: "cn=eva", Roles: []access.Role{access.RoleDBA, access.RoleExperimenter}}, false},
		"an untrusted peer":       {"10.0.0.8:1", http.Header{"X-Forwarded-User": {ann.Name}}, access.Principal{}, false},
		"a forged proxy address":  {"10.0.0.8:1", http.Header{"X-Forwarded-User": {ann.Name}, "X-Forwarded-For": {"10.0.0.9"}, "X-Real-Ip": {"10.0.0.9"}}, access.Principal{}, false},
		"a socket":                {"@", http.Header{"X-Forwarded-User": {ann.Name}}, access.Principal{}, false},
		"nobody signed in":        {"10.0.0.9:1", http.Header{}, access.Principal{}, false},
		"two names":               {"10.0.0.9:1", http.Header{"X-Forwarded-User": {"eva", ann.Name}}, access.Principal{}, true},
		"two names in one header": {"10.0.0.9:1", http.Header{"X-Forwarded-User": {"eva, " + ann.Name}}, access.Principal{}, true},
		"an empty name":           {"10.0.0.9:1", http.Header{"X-Forwarded-User": {" "}}, access.Principal{}, true},
		"too long a name":         {"10.0.0.9:1", http.Header{"X-Forwarded-User": {strings.Repeat("a", 201)}}, access.Principal{}, true},
	} {
		r := httptest.NewRequest(http.MethodGet, "/console/", nil)
		r.RemoteAddr, r.Header = tt.peer, tt.header
		got, named, err := p.SignedInUser(r)
		if !reflect.DeepEqual(got, tt.want) || named != (got.Name != "") || (err != nil) != tt.wrong {
			t.Errorf("%s: %v, %v, %v, want %v", name, got, named, err, tt.want)
		}
	}
}

func TestProxy_Person_ignoresCase(t *testing.T) {
	t.Parallel()
	p, err := access.ParseProxy([]string{"10.0.0.9"}, "X-User", []string{
		"experimenter", "intern@shop.example=assign", "Émile=assign", "kim=dba", "ann=assign,dba", "Ann=assign,ingest",
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"Intern@Shop.example": "[assign]", "émile": "[assign]", "KIM": "[dba]",
		"\u212aim": "[experimenter]", // The Kelvin sign must not match the letter K.
		"ann":      "[assign dba]", "Ann": "[assign ingest]", "ANN": "[assign]",
	} {
		r := httptest.NewRequest(http.MethodGet, "/console/", nil)
		r.RemoteAddr, r.Header = "10.0.0.9:1", http.Header{"X-User": {name}}
		if got, _, err := p.SignedInUser(r); err != nil || fmt.Sprint(got.Roles) != want {
			t.Errorf("%s has %v, %v, want %s", name, got.Roles, err, want)
		}
	}
}
