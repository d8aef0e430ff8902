package quickstart

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/poll"
)

// The token that xpd local --secure prints opens the console, and the sample data fills the console's pages.
//
//nolint:paralleltest // A second cluster would compete with the tutorial for the CPU.
func TestFirstStart_secure(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := prepareCheckout(t)
	ports, output := startLocal(t, dir, "--secure")
	token := regexp.MustCompile(`Sign-in token: (\S+)`).FindStringSubmatch(output)
	if token == nil {
		t.Fatalf("no sign-in token in:\n%s", output)
	}
	trust, err := certs.LoadCA(filepath.Join(dir, ".local/tls", certs.CAFile))
	must(err)
	browserCA := filepath.Join(".local/tls", certs.BrowserCAFile)
	if _, err := certs.LoadCA(filepath.Join(dir, browserCA)); err != nil || !strings.Contains(output, browserCA) {
		t.Errorf("the output does not recommend a usable %s: %v\n%s", browserCA, err, output)
	}
	jar, err := cookiejar.New(nil)
	must(err)
	browser, address := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: trust}}, "https://127.0.0.1:"+ports[0]
	defer browser.CloseIdleConnections()
	open := func(path string) string {
		t.Helper()
		resp, err := browser.Get(address + "/console/" + path)
		must(err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		must(err)
		return string(page)
	}
	csrf := regexp.MustCompile(`name="form" value="(\w+)"`).FindStringSubmatch(open("sign-in"))
	resp, err := browser.PostForm(address+"/console/sign-in", url.Values{"form": csrf[1:], "token": token[1:]})
	must(err)
	must(resp.Body.Close())

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for path, want := range map[string]string{"experiments": "Sample: Green checkout button", "setup": "signed_in", "new-metric": `value="bought"`} {
		var page string
		err := poll.Until(ctx, 200*time.Millisecond, func(context.Context) (bool, error) {
			page = open(path)
			return strings.Contains(page, want), nil
		})
		if err != nil {
			t.Fatalf("the page %s lacks %q:\n%s", path, want, page)
		}
	}
	api, err := client.NewWith([]string{address}, client.Options{TLS: trust, Token: token[1]})
	must(err)
	for _, model := range []string{client.ModelMostPopular, client.ModelBoughtTogether, client.ModelALS} {
		err := poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
			got, err := api.Models().Recommend(ctx, client.RecommendQuery{Unit: client.Unit{Type: "user", ID: "ann"}, Model: model, Items: []string{"sample/tea/chai"}})
			if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Status == http.StatusNotFound {
				return false, nil // The node has not loaded the model yet.
			}
			return len(got.Items) > 0, err
		})
		if err != nil {
			t.Errorf("the model %s recommends nothing: %v", model, err)
		}
	}
}
