package shop

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
)

var (
	visitorInPage   = regexp.MustCompile(`id="visitor">([^<]+)`)
	treatmentInPage = regexp.MustCompile(`id="treatment">([^<]+)`)
	tokenInPage     = regexp.MustCompile(`name="csrfmiddlewaretoken" value="(\w+)"`)
	refundInPage    = regexp.MustCompile(`action="(/items/\d+/refund)"`)
)

// traffic plays shoppers, and keeps what they saw. The shoppers contact only the shop.
type traffic struct {
	url  string
	stop func() // waits until every shopper has finished the current visit

	views, signUps, signIns, orders, refunds atomic.Int64 // the successful requests

	mu       sync.Mutex
	seen     map[string]map[string]bool // the treatments of each visitor ID
	accounts map[string]string          // the user name with which each visitor ID has signed in, or has tried to sign up
	failures []string                   // the catalogue pages that failed, or lacked the flag's text
}

func startTraffic(t *testing.T, shopURL string) *traffic {
	t.Helper()
	tr := &traffic{url: shopURL, seen: map[string]map[string]bool{}, accounts: map[string]string{}}
	running, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	repeat := func(pause time.Duration, visit func()) {
		group.Go(func() {
			for {
				select {
				case <-running.Done():
					return
				case <-time.After(pause):
					visit()
				}
			}
		})
	}
	for range 2 {
		s := &shopper{traffic: tr, browser: newBrowser(shopURL)}
		repeat(150*time.Millisecond, func() { s.visit(t.Context()) })
	}
	// This visitor evaluates the flag often, also while the other shoppers wait for the database.
	regular := newBrowser(shopURL)
	repeat(30*time.Millisecond, func() { tr.viewCatalogue(t.Context(), regular) })
	tr.stop = func() { cancel(); group.Wait() }
	t.Cleanup(tr.stop)
	return tr
}

// awaitShopping waits until every kind of request has succeeded several more times.
func (tr *traffic) awaitShopping(t *testing.T, phase string) {
	t.Helper()
	const requests = 4
	counters := []*atomic.Int64{&tr.views, &tr.signUps, &tr.signIns, &tr.orders, &tr.refunds}
	var before []int64
	for _, counter := range counters {
		before = append(before, counter.Load())
	}
	for i, counter := range counters {
		testkit.Await(t, "shoppers sign up, sign in, order and get refunds "+phase, func() bool { return counter.Load() >= before[i]+requests })
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	t.Logf("%s %s: %d catalogue pages with %d failures, %d sign-ups, %d sign-ins, %d orders and %d refunds so far", time.Now().Format(time.TimeOnly),
		phase, tr.views.Load(), len(tr.failures), tr.signUps.Load(), tr.signIns.Load(), tr.orders.Load(), tr.refunds.Load())
}

func (tr *traffic) viewCatalogue(ctx context.Context, b *browser) {
	err := b.open(ctx, "/")
	tr.mu.Lock()
	defer tr.mu.Unlock()
	now := time.Now().Format("15:04:05.000")
	if err != nil {
		tr.failures = append(tr.failures, fmt.Sprint(now, " ", err))
		return
	}
	tr.views.Add(1)
	if !strings.Contains(b.page, "arrives in two days") {
		tr.failures = append(tr.failures, now+" the flag fell back")
	}
	if visitor, treatment := b.find(visitorInPage), b.find(treatmentInPage); treatment != "" {
		if tr.seen[visitor] == nil {
			tr.seen[visitor] = map[string]bool{}
		}
		tr.seen[visitor][treatment] = true
	}
}

func (tr *traffic) addAccount(visitor, name string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.accounts[visitor] = name
}

// shopper plays one visit after another.
type shopper struct {
	*traffic

	browser   *browser
	returning []string // the user names that will sign in again
}

// visit gives up at the first failed request, because requests that need the database fail during an outage.
func (s *shopper) visit(ctx context.Context) {
	// Some visitors share a browser with the previous visitor.
	if !chance(0.3) || s.browser.submit(ctx, "/sign-out", nil) != nil {
		s.browser = newBrowser(s.url)
	}
	b := s.browser
	// The others skip the catalogue. If they sign in later with another browser, only that merge connects their orders to a treatment.
	seesCatalogue := chance(0.7)
	if seesCatalogue {
		s.viewCatalogue(ctx, b)
	}
	if chance(0.2) || s.fillCart(ctx) != nil || s.signIn(ctx) != nil {
		return
	}
	if seesCatalogue {
		s.viewCatalogue(ctx, b) // The merge is still queued.
	}
	if chance(0.2) || b.submit(ctx, "/checkout", nil) != nil {
		return
	}
	s.orders.Add(1)
	if chance(0.4) && b.open(ctx, "/orders") == nil && b.submit(ctx, b.find(refundInPage), nil) == nil {
		s.refunds.Add(1)
	}
}

func (s *shopper) fillCart(ctx context.Context) error {
	if err := s.browser.open(ctx, "/sign-in"); err != nil { // for the CSRF token
		return err
	}
	products := []string{"sencha", "assam", "oolong", "jasmine"}
	for range 1 + mathrand.IntN(2) {
		if err := s.browser.submit(ctx, "/cart/add/"+products[mathrand.IntN(len(products))], nil); err != nil {
			return err
		}
	}
	return s.browser.open(ctx, "/cart")
}

// signIn signs in to an account that another browser has created, or signs up.
func (s *shopper) signIn(ctx context.Context) error {
	const password = "secret"
	visitor := s.browser.find(visitorInPage)
	if len(s.returning) > 0 && chance(0.4) {
		name := s.returning[0]
		if err := s.browser.submit(ctx, "/sign-in", url.Values{"username": {name}, "password": {password}}); err != nil {
			return err
		}
		s.addAccount(visitor, name)
		s.returning = s.returning[1:]
		s.signIns.Add(1)
		return s.browser.open(ctx, "/cart") // A sign-in changes the CSRF token.
	}
	name := rand.Text()
	s.addAccount(visitor, name) // A failed request may have committed, so the table of accounts decides.
	if err := s.browser.submit(ctx, "/sign-up", url.Values{"username": {name}, "password1": {password}, "password2": {password}}); err != nil {
		return err
	}
	s.returning = append(s.returning, name)
	s.signUps.Add(1)
	return s.browser.open(ctx, "/cart")
}

func chance(probability float64) bool { return mathrand.Float64() < probability }

// browser has its own cookies, and follows no redirects.
type browser struct {
	url    string
	client http.Client
	page   string // the last page that open has loaded
}

func newBrowser(shopURL string) *browser {
	jar, _ := cookiejar.New(nil) // It never fails.
	return &browser{url: shopURL, client: http.Client{
		Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (b *browser) open(ctx context.Context, path string) (err error) {
	b.page, err = b.send(ctx, http.MethodGet, path, "", http.StatusOK)
	return err
}

func (b *browser) submit(ctx context.Context, path string, form url.Values) error {
	_, err := b.send(ctx, http.MethodPost, path, "csrfmiddlewaretoken="+b.find(tokenInPage)+"&"+form.Encode(), http.StatusFound)
	return err
}

func (b *browser) send(ctx context.Context, method, path, form string, wantStatus int) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, b.url+path, strings.NewReader(form))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := b.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != wantStatus {
		return "", fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// find returns the group of pattern's first match in the page, or "".
func (b *browser) find(pattern *regexp.Regexp) string {
	if match := pattern.FindStringSubmatch(b.page); match != nil {
		return match[1]
	}
	return ""
}
