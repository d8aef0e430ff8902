package source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/tabular"
)

const (
	maxPages = 100_000
	maxWaits = 6 // for one page, when the server asks for them
)

// pages is a source of one file: all pages of an answer.
type pages struct {
	o      Options
	from   feed.From
	client *http.Client
}

// place is which page is asked for.
type place struct {
	page, offset int
	cursor       string
	link         *url.URL // in the place of the address
}

func newPages(o Options) (*pages, error) {
	transport, err := remote.Transport(o.Feed.From.CA)
	if err != nil {
		return nil, err
	}
	p := &pages{o: o, from: o.Feed.From, client: &http.Client{Transport: transport}}
	p.client.CheckRedirect = p.redirect
	return p, nil
}

// redirect follows to another host, as to a download, without the headers that hold keys.
func (p *pages) redirect(next *http.Request, before []*http.Request) error {
	if len(before) >= 10 {
		return errors.New("it redirects in circles")
	}
	if sameServer(next.URL, before[0].URL) {
		return nil
	}
	if next.Body != nil {
		return fmt.Errorf("it redirects to %s: name that, if it is to get the request", next.URL.Host)
	}
	clear(next.Header)
	return nil
}

func sameServer(a, b *url.URL) bool { return a.Scheme == b.Scheme && strings.EqualFold(a.Host, b.Host) }

// list names the file by its beginning alone, so that a run that was cut off begins the same one again.
func (p *pages) list(context.Context, func()) ([]File, error) {
	name := "answer"
	if p.from.Uses("since") {
		name = "since " + p.o.Since.UTC().Format(time.RFC3339)
	}
	return []File{{Name: name, Modified: p.o.Until}}, nil
}

func (p *pages) fetch(ctx context.Context, _ File, to *Copy) error {
	seen := map[[sha256.Size]byte]bool{}
	for at := (place{page: 1}); at.page <= maxPages; at.page++ {
		answer, err := p.ask(ctx, at, to) //nolint:bodyclose // ask has
		if err != nil && at.page > 1 {
			return fmt.Errorf("page %d: %w", at.page, err)
		} else if err != nil {
			return err
		}
		page, sum := to.Pages[len(to.Pages)-1], sha256.New()
		if _, err := io.Copy(sum, io.NewSectionReader(page, 0, page.Size())); err != nil {
			return err
		}
		more, err := p.turn(&at, answer, page)
		if err != nil {
			return fmt.Errorf("page %d: %w", at.page, err)
		}
		if !more && at.page == 1 && p.from.Next != "" {
			to.Remarks = append(to.Remarks, "it is one page, which has nothing at "+p.from.Next+": if there should be more, correct from.next")
		}
		if !more {
			return nil
		}
		key := [sha256.Size]byte(sum.Sum(nil))
		switch {
		case !seen[key]:
			seen[key] = true
		case at.page == 2 && p.from.Next == "":
			return errors.New("page 2 is the same as the first: see how the server wants to be asked for the next")
		default: // many repeat their last page for ever
			to.Pages = to.Pages[:len(to.Pages)-1]
			return nil
		}
	}
	return fmt.Errorf("there are more than %d pages: ask for larger ones", maxPages)
}

var nextLink = regexp.MustCompile(`<([^>]*)>[^<]*;\s*rel="?next"?(?:[,; ]|$)`)

// turn returns false after the last page.
func (p *pages) turn(at *place, answer *http.Response, page *io.SectionReader) (more bool, err error) {
	for _, want := range p.from.Expect {
		if got, err := tabular.Find(io.NewSectionReader(page, 0, page.Size()), want.Name); got != want.Value && page.Size() > 0 {
			return false, errors.Join(fmt.Errorf("%s is %.100q, not %q", want.Name, got, want.Value), err)
		}
	}
	var next string
	switch {
	case p.from.Next != "":
		if next, err = tabular.Find(io.NewSectionReader(page, 0, page.Size()), p.from.Next); err != nil {
			return false, fmt.Errorf("look for %s: %w", p.from.Next, err)
		}
		if next = cmp.Or(next, answer.Header.Get(p.from.Next)); next == "false" {
			return false, nil
		}
	case p.from.Uses("page") || p.from.Uses("offset"):
		n, err := p.o.Count(page)
		at.offset += n
		return n > 0, err
	default:
		if m := nextLink.FindStringSubmatch(strings.Join(answer.Header.Values("Link"), ", ")); m != nil {
			next = m[1]
		}
	}
	if next != "" && next == at.cursor { // either the end, or a server that knows by itself how far it is
		n, err := p.o.Count(page)
		return n > 0, err
	}
	if at.cursor = next; next == "" || p.from.Uses("cursor") {
		return next != "", nil
	}
	first := answer.Request
	for first.Response != nil {
		first = first.Response.Request
	}
	if at.link, err = first.URL.Parse(next); err != nil || !strings.ContainsAny(next, "/?") {
		return false, fmt.Errorf("%s is no address: write {{cursor}} where the request is to have it", p.from.Next)
	}
	if !strings.EqualFold(at.link.Hostname(), first.URL.Hostname()) {
		return false, fmt.Errorf("its next page is on %s, which does not get this feed's keys", at.link.Host)
	}
	at.link.Scheme, at.link.Host = first.URL.Scheme, first.URL.Host // behind a proxy it may not know them
	return true, nil
}

// ask adds one page to a copy.
func (p *pages) ask(ctx context.Context, at place, to *Copy) (*http.Response, error) {
	for waits := 0; ; waits++ {
		req, err := p.request(ctx, at)
		if err != nil {
			return nil, err
		}
		answer, err := p.client.Do(req)
		if withAddress, ok := errors.AsType[*url.Error](err); ok {
			return nil, fmt.Errorf("%s: %w", req.URL.Host, remote.Advise(withAddress.Err))
		} else if err != nil {
			return nil, err
		}
		to.alive()
		if answer.StatusCode == http.StatusNotFound && at.page > 1 && p.from.Uses("page") { // how some say that there are no more
			return answer, errors.Join(answer.Body.Close(), to.Add(strings.NewReader("")))
		}
		if answer.StatusCode/100 == 2 {
			return answer, errors.Join(to.Add(answer.Body), answer.Body.Close())
		}
		said, _ := io.ReadAll(io.LimitReader(answer.Body, 64<<10)) // as far as it came
		_ = answer.Body.Close()
		busy := answer.StatusCode == http.StatusTooManyRequests || answer.StatusCode >= http.StatusBadGateway && (at.page > 1 || answer.Header.Get("Retry-After") != "")
		if !busy || waits == maxWaits {
			return nil, p.refusal(answer, said)
		}
		if err := wait(ctx, retryAfter(answer, waits), to.alive); err != nil {
			return nil, err
		}
	}
}

func retryAfter(answer *http.Response, waits int) time.Duration {
	const most = 5 * time.Minute
	said := answer.Header.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(said, 64); err == nil {
		return time.Duration(min(seconds, most.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(said); err == nil {
		return min(max(time.Until(at), time.Second), most)
	}
	return time.Second << waits
}

func wait(ctx context.Context, d time.Duration, alive func()) error {
	for ; d > 0; d -= time.Second {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(d, time.Second)):
			alive()
		}
	}
	return nil
}

func (p *pages) refusal(answer *http.Response, said []byte) error {
	text := fmt.Sprintf("%s answers %d %s", answer.Request.URL.Host, answer.StatusCode, http.StatusText(answer.StatusCode))
	if answer.StatusCode == http.StatusUnauthorized || answer.StatusCode == http.StatusForbidden { // whose words may quote a part of the key
		return fmt.Errorf("%s: correct the keys %s, or the headers that send them", text, p.o.Feed.KeyName("…"))
	}
	if bytes.HasPrefix(bytes.TrimSpace(said), []byte("<")) {
		fault, _ := tabular.Find(bytes.NewReader(said), "faultstring") // a page has none
		reason, _ := tabular.Find(bytes.NewReader(said), "Text")
		said = []byte(cmp.Or(fault, reason))
	}
	if words := strings.Join(strings.Fields(string(said)), " "); words != "" && len(words) <= 500 { // a key is hidden only if it is whole
		text += ": " + words
	}
	return errors.New(text)
}

func (p *pages) request(ctx context.Context, at place) (*http.Request, error) {
	var errs []error
	fill := func(template string, escape func(string) string) string {
		return feed.Placeholder.ReplaceAllStringFunc(template, func(found string) string {
			m := feed.Placeholder.FindStringSubmatch(found)
			value, err := p.value(m[1], m[2], at)
			errs = append(errs, err)
			return escape(value)
		})
	}
	address := fill(p.from.Address, func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") })
	if at.link != nil {
		address = at.link.String()
	}
	method, kind, escape := bodyOf(p.from.Body)
	req, err := http.NewRequestWithContext(ctx, method, strings.ReplaceAll(address, " ", "%20"), strings.NewReader(fill(p.from.Body, escape)))
	if err != nil || req.URL.Host == "" {
		return nil, errors.New("want an address such as https://HOST/PATH?page={{page}}")
	}
	if req.Header.Set("User-Agent", "xpd"); kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	if user := p.o.Keys("user"); user != "" {
		req.SetBasicAuth(user, p.o.Keys("password"))
	}
	for _, h := range p.from.Headers {
		req.Header.Set(h.Name, fill(h.Value, func(s string) string { return s }))
	}
	return req, errors.Join(errs...)
}

// bodyOf returns how one is sent, and how values stand in it.
func bodyOf(body string) (method, contentType string, escape func(string) string) {
	switch body = strings.TrimSpace(body); {
	case body == "":
		return http.MethodGet, "", nil
	case body[0] == '<':
		return http.MethodPost, "text/xml; charset=utf-8", func(s string) string {
			var text strings.Builder
			_ = xml.EscapeText(&text, []byte(s)) // to memory
			return text.String()
		}
	case body[0] == '{' || body[0] == '[':
		return http.MethodPost, "application/json", func(s string) string {
			text, _ := json.Marshal(s) // of a string
			return string(text[1 : len(text)-1])
		}
	}
	return http.MethodPost, "application/x-www-form-urlencoded", url.QueryEscape
}

func (p *pages) value(name, part string, at place) (string, error) {
	t := p.o.Until.UTC()
	switch name {
	case "key":
		if key := p.o.Keys(part); key != "" {
			return key, nil
		}
		return "", fmt.Errorf("write %s = … into each host's file of keys", p.o.Feed.KeyName(part))
	case "page":
		return strconv.Itoa(at.page), nil
	case "offset":
		return strconv.Itoa(at.offset), nil
	case "cursor":
		return at.cursor, nil
	case "since":
		t = p.o.Since.UTC()
	}
	return map[string]string{"": t.Format(time.RFC3339), "date": t.Format(time.DateOnly), "unix": strconv.FormatInt(t.Unix(), 10)}[part], nil
}

func (p *pages) close() { p.client.CloseIdleConnections() }
