package source

import (
	"bytes"
	"cmp"
	"context"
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
	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/tabular"
)

const (
	maxPages   = 100_000
	maxRetries = 6 // per page, when the server is busy or limits the rate
)

// httpSource is a source with a single file, which consists of all pages of an HTTP response.
type httpSource struct {
	o      Options
	from   feed.From
	client *http.Client

	ignoresNext bool // The feed sets from.next to none, so no link or cursor to a next page is followed.

	volatile map[string]bool // The columns that get new values in every response, and that the hashes of rows omit.

	canceled func() error // Returns an error once the fetch is canceled, which interrupts the parsing of a page.
}

// pagePosition identifies the page to request.
type pagePosition struct {
	page, offset int      // page counts from 1, whatever from.first_page is; offset is the number of rows so far
	cursor       string   // the value of {{cursor}}
	link         *url.URL // if set, replaces the feed's address
}

// statusError is a response with a status other than 2xx.
type statusError struct {
	error

	status int
}

func newHTTPSource(o Options) (*httpSource, error) {
	transport, err := remote.Transport(o.Feed.From.CA)
	if err != nil {
		return nil, err
	}
	p := &httpSource{o: o, from: o.Feed.From, client: &http.Client{Transport: transport}}
	if p.from.Next == feed.NotReported {
		p.from.Next, p.ignoresNext = "", true
	}
	p.client.CheckRedirect = p.checkRedirect
	return p, nil
}

// checkRedirect allows a redirect to another host, such as a download server, but removes the headers, which may hold
// credentials. It refuses to send a request body to another host.
func (p *httpSource) checkRedirect(next *http.Request, before []*http.Request) error {
	if len(before) >= 10 {
		return errors.New("stopped after 10 redirects")
	}
	if sameServer(next.URL, before[0].URL) {
		return nil
	}
	if next.Body != nil && next.Body != http.NoBody { // After a 307 or 308 redirect, an empty body is http.NoBody.
		return fmt.Errorf("the server redirects to %s, but xpd does not send a request body to another host: if you trust that host, put it in from.address", next.URL.Host)
	}
	clear(next.Header)
	return nil
}

func sameServer(a, b *url.URL) bool { return a.Scheme == b.Scheme && strings.EqualFold(a.Host, b.Host) }

// list returns the single file. The name depends only on the start of the time window, so that an interrupted run
// restarts the same file.
func (p *httpSource) list(context.Context, func()) ([]File, error) {
	name := "answer" // The name is stored in feed_file, so it must not change.
	if p.from.Uses("since") {
		name = "since " + p.o.Since.UTC().Format(time.RFC3339)
	}
	return []File{{Name: name, Modified: p.o.Until}}, nil
}

// download requests one page, with retries if the server is busy, and appends the body to the copy to. With numbered pages, a
// 404 after the first page is appended as an empty page. The body of the returned response is already closed.
func (p *httpSource) download(ctx context.Context, at pagePosition, to *Copy) (*http.Response, error) {
	for retries := 0; ; retries++ {
		req, err := p.newRequest(ctx, at)
		if err != nil {
			return nil, err
		}
		resp, err := p.client.Do(req)
		if withAddress, ok := errors.AsType[*url.Error](err); ok {
			return nil, fmt.Errorf("%s: %w", req.URL.Host, remote.Advise(withAddress.Err))
		} else if err != nil {
			return nil, err
		}
		to.reportProgress()
		if resp.StatusCode == http.StatusNotFound && at.page > 1 && p.from.Uses("page") { // Some servers mark the end with a 404.
			return resp, errors.Join(resp.Body.Close(), to.Add(strings.NewReader("")))
		}
		if resp.StatusCode/100 == 2 {
			return resp, errors.Join(to.Add(resp.Body), resp.Body.Close())
		}
		body, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // A partial body is enough for the error message.
		_ = resp.Body.Close()
		busy := resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= http.StatusBadGateway && (at.page > 1 || resp.Header.Get("Retry-After") != "")
		if !busy || retries == maxRetries {
			return nil, &statusError{p.explainStatus(resp, body), resp.StatusCode}
		}
		if err := sleepWithProgress(ctx, retryAfter(resp, retries), to.reportProgress); err != nil {
			return nil, err
		}
	}
}

// retryAfter returns the delay that the Retry-After header requests, or else an exponential backoff for the number of
// earlier retries.
func retryAfter(resp *http.Response, retries int) time.Duration {
	const maxDelay = 5 * time.Minute
	header := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(header, 64); err == nil {
		return time.Duration(min(seconds, maxDelay.Seconds()) * float64(time.Second))
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(time.Until(at), time.Second), maxDelay)
	}
	return backoff.Delay(retries+1, time.Second, maxDelay)
}

// sleepWithProgress sleeps for d. It calls reportProgress every second, so that the delay does not count as a stall.
func sleepWithProgress(ctx context.Context, d time.Duration, reportProgress func()) error {
	for ; d > 0; d -= time.Second {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(min(d, time.Second)):
			reportProgress()
		}
	}
	return nil
}

// explainStatus returns the error for a response with a status other than 2xx. It includes the server's message if that is short.
func (p *httpSource) explainStatus(resp *http.Response, body []byte) error {
	text := fmt.Sprintf("%s responded with HTTP %d %s", resp.Request.URL.Host, resp.StatusCode, http.StatusText(resp.StatusCode))
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden { // Omit the body, which may quote part of a credential.
		return fmt.Errorf("%s: check the credentials %s, and the headers that send them", text, p.o.Feed.KeyName("…"))
	}
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("<")) {
		fault, _ := tabular.Find(bytes.NewReader(body), "faultstring") // Only a SOAP fault has these elements, and an HTML page does not.
		reason, _ := tabular.Find(bytes.NewReader(body), "Text")
		body = []byte(cmp.Or(fault, reason))
	}
	if message := strings.Join(strings.Fields(string(body)), " "); message != "" && len(message) <= maxErrorMessage { // Truncating could defeat redaction.
		text += ": " + message
	}
	return errors.New(text)
}

// newRequest builds the request for the page at a position, by filling in the placeholders of the feed's address, body and headers.
func (p *httpSource) newRequest(ctx context.Context, at pagePosition) (*http.Request, error) {
	var errs []error
	fill := func(template string, escape func(string) string) string {
		return feed.Placeholder.ReplaceAllStringFunc(template, func(found string) string {
			m := feed.Placeholder.FindStringSubmatch(found)
			value, err := p.placeholderValue(m[1], m[2], at)
			errs = append(errs, err)
			return escape(value)
		})
	}
	address := fill(p.addressTemplate(at), func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") })
	if at.link != nil {
		address = at.link.String()
	}
	method, contentType, escape := detectBodyFormat(p.from.Body)
	req, err := http.NewRequestWithContext(ctx, method, strings.ReplaceAll(address, " ", "%20"), strings.NewReader(fill(p.from.Body, escape)))
	if err != nil || req.URL.Host == "" {
		return nil, errors.New("from.address must be a URL such as https://HOST/PATH?page={{page}}")
	}
	if req.Header.Set("User-Agent", "xpd"); contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	if user := p.o.Keys("user"); user != "" {
		req.SetBasicAuth(user, p.o.Keys("password"))
	}
	for _, h := range p.from.Headers {
		req.Header.Set(h.Name, fill(h.Value, func(s string) string { return s }))
	}
	return req, errors.Join(errs...)
}

var cursorParameter = regexp.MustCompile(`([?&])[^?&=]+=\{\{ *cursor *\}\}(&|$)`)

// addressTemplate returns the feed's address with its placeholders. If the cursor is the ID of the previous page's last row, the
// first request omits the cursor's query parameter, because servers such as Stripe's reject an empty ID.
func (p *httpSource) addressTemplate(at pagePosition) string {
	if _, _, lastRow := p.from.LastRowCursor(); !lastRow || at.cursor != "" {
		return p.from.Address
	}
	return strings.TrimRight(cursorParameter.ReplaceAllString(p.from.Address, "$1"), "?&")
}

// detectBodyFormat returns the HTTP method and content type for a body template, and the function that escapes values
// in it. The function is nil for an empty body.
func detectBodyFormat(body string) (method, contentType string, escape func(string) string) {
	switch body = strings.TrimSpace(body); {
	case body == "":
		return http.MethodGet, "", nil
	case body[0] == '<':
		return http.MethodPost, "text/xml; charset=utf-8", func(s string) string {
			var text strings.Builder
			_ = xml.EscapeText(&text, []byte(s)) // Writing to memory cannot fail.
			return text.String()
		}
	case body[0] == '{' || body[0] == '[':
		return http.MethodPost, "application/json", func(s string) string {
			text, _ := json.Marshal(s) // Encoding a string cannot fail.
			return string(text[1 : len(text)-1])
		}
	}
	return http.MethodPost, "application/x-www-form-urlencoded", url.QueryEscape
}

// placeholderValue returns the value of the placeholder {{name}} or {{name.part}} for the page at a position.
func (p *httpSource) placeholderValue(name, part string, at pagePosition) (string, error) {
	t := p.o.Until.UTC()
	switch name {
	case "key":
		if key := p.o.Keys(part); key != "" {
			return key, nil
		}
		return "", fmt.Errorf("a credential is missing: add %s = … to each host's credentials file", p.o.Feed.KeyName(part))
	case "page":
		return strconv.Itoa(p.pageNumber(at)), nil
	case "offset":
		return strconv.Itoa(at.offset), nil
	case "cursor":
		return at.cursor, nil
	case "since":
		t = p.o.Since.UTC()
	}
	return map[string]string{"": t.Format(time.RFC3339), "date": t.Format(time.DateOnly), "unix": strconv.FormatInt(t.Unix(), 10)}[part], nil
}

func (p *httpSource) close() { p.client.CloseIdleConnections() }
