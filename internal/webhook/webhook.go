// Package webhook sends all requests to user-configured webhook URLs. It signs requests according to the Standard
// Webhooks specification, so receivers can verify them with an existing library.
//
// A URL can itself be a credential, as with Slack. Errors from this package therefore contain only the URL's host.
package webhook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// Hook is a webhook endpoint.
type Hook struct {
	URL           string
	Secret        string // the signing secret; if empty, requests are not signed
	Authorization string // the value of the Authorization header; optional

	Transport http.RoundTripper // nil for http.DefaultTransport
}

// ErrTimeout means that the receiver did not respond before the context's deadline.
var ErrTimeout = errors.New("did not respond in time")

// RefusedError is a response with a status other than 2xx.
type RefusedError struct {
	Host       string
	Status     int
	RetryAfter time.Duration // from the Retry-After header; 0 if absent
}

func (e *RefusedError) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("%s returned %d %s", e.Host, e.Status, http.StatusText(e.Status)))
	if e.Status/100 == 3 {
		text += ", but xpd does not follow redirects: configure the URL of the redirect's target"
	}
	return text
}

// CheckURL validates a webhook URL. The error does not contain the URL.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return errors.New("expected a URL that begins with https:// or http://")
	}
	return nil
}

// Post sends a JSON body without retrying. The receiver can use id to detect duplicates.
func (h Hook) Post(ctx context.Context, id string, body []byte) error {
	if err := CheckURL(h.URL); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL, bytes.NewReader(body))
	if err != nil {
		return errors.New("cannot create an HTTP request for the webhook URL")
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "xpd")
	if h.Authorization != "" {
		req.Header.Set("Authorization", h.Authorization)
	}
	if err := h.sign(req.Header, id, body); err != nil {
		return err
	}
	// A redirect would turn the POST into a GET, which succeeds and delivers nothing.
	client := http.Client{Transport: h.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		if urlErr.Timeout() {
			return fmt.Errorf("%s %w", req.URL.Host, ErrTimeout)
		}
		return fmt.Errorf("%s: %w", req.URL.Host, urlErr.Err)
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // drain the body so that the connection can be reused
	if resp.StatusCode/100 == 2 {
		return nil
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // an HTTP date is ignored
	return &RefusedError{req.URL.Host, resp.StatusCode, time.Duration(min(max(0, seconds), 600)) * time.Second}
}

// secretPrefix marks a secret that is encoded in base64.
const secretPrefix = "whsec_"

// WarnAboutSecret returns a warning if Standard Webhooks libraries would, by default, derive a different key from a secret
// than xpd does. Otherwise it returns "". The warning has only the name of the credential.
func WarnAboutSecret(name, secret string) string {
	if secret == "" || strings.HasPrefix(secret, secretPrefix) {
		return ""
	}
	return fmt.Sprintf("the secret %s does not start with %s, so Standard Webhooks libraries reject its signatures unless they use the secret as a raw key. "+
		"To avoid that, give both sides the output of: echo %[2]s$(openssl rand -base64 32)", name, secretPrefix)
}

// sign adds the Standard Webhooks headers for the message id and its body to header. It does nothing if h has no secret.
func (h Hook) sign(header http.Header, id string, body []byte) error {
	if h.Secret == "" {
		return nil
	}
	signer, err := standard.NewWebhookRaw([]byte(h.Secret))
	if strings.HasPrefix(h.Secret, secretPrefix) {
		signer, err = standard.NewWebhook(h.Secret)
	}
	if err != nil {
		return errors.New("the signing secret begins with whsec_, but the rest of the secret is not valid base64")
	}
	now := time.Now()
	signature, err := signer.Sign(id, now, body)
	header.Set(standard.HeaderWebhookID, id)
	header.Set(standard.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	header.Set(standard.HeaderWebhookSignature, signature)
	return err
}
