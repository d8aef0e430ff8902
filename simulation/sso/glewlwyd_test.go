package sso_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	glewlwydRoot = "/opt/glewlwyd" // where scripts/install-deps.sh unpacks the package
	clientID     = "xpd"
	clientSecret = "secret-of-xpd" // Glewlwyd does not URL-decode the secret in an Authorization header
	password     = "password"      // of all users; Glewlwyd's schema gives it to the user admin
)

// glewlwydConfig has the arguments port, package root and directory.
const glewlwydConfig = `port = %[1]d
bind_address = "127.0.0.1"
external_url = "http://127.0.0.1:%[1]d"
api_prefix = "api"
login_url = "login.html"
log_mode = "console"
log_level = "INFO"
cookie_secure = 0
admin_scope = "g_admin"
profile_scope = "g_profile"
hash_algorithm = "SHA512"
user_module_path = "%[2]s/usr/lib/glewlwyd/user"
user_middleware_module_path = "%[3]s/empty"
user_auth_scheme_module_path = "%[3]s/empty"
client_module_path = "%[2]s/usr/lib/glewlwyd/client"
plugin_module_path = "%[2]s/usr/lib/glewlwyd/plugin"
database = { type = "sqlite3"; path = "%[3]s/db"; }
`

type object = map[string]any

// glewlwyd is an OpenID Connect provider on loopback, with its own SQLite database.
type glewlwyd struct {
	t     *testing.T
	dir   string
	api   string // the URL of the API
	admin *http.Client
	stop  func()
}

// newGlewlwyd prepares a provider without starting it.
func newGlewlwyd(t *testing.T) *glewlwyd {
	t.Helper()
	schema, err := os.ReadFile(glewlwydRoot + "/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3")
	if err != nil {
		t.Skip("Glewlwyd is not installed: make test-servers installs it")
	}
	port := pgtest.FreePorts(t, 1)[0]
	g := &glewlwyd{t: t, dir: t.TempDir(), api: fmt.Sprintf("http://127.0.0.1:%d/api", port)}
	testkit.NoError(t, os.Mkdir(filepath.Join(g.dir, "empty"), 0o700))
	testkit.NoError(t, os.WriteFile(filepath.Join(g.dir, "conf"), fmt.Appendf(nil, glewlwydConfig, port, glewlwydRoot, g.dir), 0o600))
	const addUserProperties = `UPDATE g_user_module_instance SET gumi_parameters = json_set(gumi_parameters,
		'$.data-format.groups', json('{"multiple": true, "read": true, "write": true}'),
		'$.data-format.verified', json('{"multiple": false, "read": true, "write": true}'));`
	create := exec.CommandContext(t.Context(), "sqlite3", "-bail", filepath.Join(g.dir, "db"))
	create.Stdin = strings.NewReader("PRAGMA synchronous = OFF;\n" + string(schema) + addUserProperties)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("create Glewlwyd's database: %v\n%s", err, out)
	}
	return g
}

func (g *glewlwyd) issuer() string { return g.api + "/oidc" }

// start starts the provider, and registers xpd as a client that must use PKCE.
func (g *glewlwyd) start(redirectURLs []string) {
	g.t.Helper()
	ctx, cancel := context.WithCancel(g.t.Context())
	cmd := exec.CommandContext(ctx, glewlwydRoot+"/usr/bin/glewlwyd", "--config-file="+filepath.Join(g.dir, "conf"))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = g.t.Output(), g.t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testkit.NoError(g.t, cmd.Start())
	g.stop = func() { cancel(); _ = cmd.Wait() } // Wait reports the kill
	g.t.Cleanup(g.stop)
	testkit.Await(g.t, "Glewlwyd to start", func() bool {
		resp, err := newHTTPClient(g.t, nil).Get(g.api + "/auth/scheme/")
		return err == nil && resp.Body.Close() == nil
	})

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	testkit.NoError(g.t, err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	testkit.NoError(g.t, err)
	g.admin = g.logIn("admin")
	g.call(g.admin, http.MethodPost, "/mod/plugin/", object{"module": "oidc", "name": "oidc", "display_name": "OIDC", "parameters": object{
		"iss": g.issuer(), "jwt-type": "rsa", "jwt-key-size": "256", "jwks-show": true,
		"key":           string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		"cert":          string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
		"code-duration": 600, "access-token-duration": 3600, "refresh-token-duration": 3600,
		"auth-type-code-enabled": true, "pkce-allowed": true, "pkce-required": true, "email-claim": "mandatory",
		"claims": []object{
			{"name": "groups", "user-property": "groups", "type": "string", "mandatory": true},
			{"name": "email_verified", "user-property": "verified", "type": "boolean", "boolean-value-true": "yes", "boolean-value-false": "no", "mandatory": true},
		},
	}})
	g.call(g.admin, http.MethodPost, "/client/", object{
		"client_id": clientID, "confidential": true, "password": clientSecret, "enabled": true, "redirect_uri": redirectURLs,
		"authorization_type": []string{"code"}, "token_endpoint_auth_method": []string{"client_secret_basic"}, "scope": []string{},
	})
}

// addUser creates the user NAME@shop.example, and returns a client in which the user has logged in and has consented to
// xpd's request.
func (g *glewlwyd) addUser(name string, groups ...string) *http.Client {
	g.t.Helper()
	g.call(g.admin, http.MethodPost, "/user/", object{
		"username": name, "password": password, "email": name + "@shop.example", "verified": "yes", "groups": groups, "enabled": true, "scope": []string{"openid"},
	})
	user := g.logIn(name)
	g.call(user, http.MethodPut, "/auth/grant/"+clientID, object{"scope": "openid"})
	return user
}

func (g *glewlwyd) logIn(name string) *http.Client {
	g.t.Helper()
	user := newHTTPClient(g.t, nil)
	g.call(user, http.MethodPost, "/auth/", object{"username": name, "password": password})
	return user
}

// authorize does what Glewlwyd's login page does for a user who has logged in. It returns the callback URL.
func (g *glewlwyd) authorize(user *http.Client, authURL string) string {
	g.t.Helper()
	resp, err := user.Get(authURL + "&g_continue")
	testkit.NoError(g.t, err)
	defer resp.Body.Close()
	return resp.Header.Get("Location")
}

func (g *glewlwyd) call(user *http.Client, method, path string, body object) {
	g.t.Helper()
	text, err := json.Marshal(body)
	testkit.NoError(g.t, err)
	req, err := http.NewRequestWithContext(g.t.Context(), method, g.api+path, bytes.NewReader(text))
	testkit.NoError(g.t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := user.Do(req)
	testkit.NoError(g.t, err)
	defer resp.Body.Close()
	if response, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		g.t.Fatalf("Glewlwyd responds to %s %s with %s: %s", method, path, resp.Status, response)
	}
}

// newHTTPClient returns a client that keeps cookies and follows no redirects.
func newHTTPClient(t *testing.T, trust *tls.Config) *http.Client {
	t.Helper()
	jar, err := cookiejar.New(nil)
	testkit.NoError(t, err)
	return &http.Client{
		Jar: jar, Timeout: requestTimeout, Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
