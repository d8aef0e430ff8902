package channel_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/notify/internal/channel"
)

var message = notify.Message{ID: "msg_1", Kind: notify.KindFinding, Severity: "critical", Cluster: "shop", SeenBy: "n1", Summary: "größe <!channel> $(exit 3) `x`", Do: "look"}

func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSend_overHTTP(t *testing.T) {
	t.Parallel()
	var header http.Header
	var body []byte
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header = r.Header
		if body, _ = io.ReadAll(r.Body); r.URL.Path == "/moved/SECRET" {
			http.Redirect(w, r, "/", http.StatusFound)
		}
	}))
	defer srv.Close()
	gone := httptest.NewServer(nil)
	gone.Close()
	const secret = "whsec_c2VjcmV0IG9mIHRoZSB0ZXN0"
	keys := writeTempFile(t, "sign = "+secret+"\ntoken = Bearer a=b\nchat = "+srv.URL+"/SECRET\nmoved = "+srv.URL+"/moved/SECRET\ngone = "+gone.URL+"/SECRET\nbare = SECRET\n")

	err := channel.Send(t.Context(), notify.Receiver{Way: notify.WayWebhook, Address: srv.URL, Secret: "sign", Authorization: "token"}, keys, message)
	checker, _ := standard.NewWebhook(secret)
	var got notify.Message
	if err := errors.Join(err, checker.Verify(body, header), json.Unmarshal(body, &got)); err != nil || got != message || header.Get("Authorization") != "Bearer a=b" {
		t.Errorf("a webhook got %s with %v: %v", body, header, err)
	}

	err = channel.Send(t.Context(), notify.Receiver{Way: notify.WaySlack, AddressKey: "chat"}, keys, message)
	var chat struct{ Text string }
	if err := errors.Join(err, json.Unmarshal(body, &chat)); err != nil || !strings.HasPrefix(chat.Text, "[shop] critical: größe &lt;!channel&gt;") {
		t.Errorf("Slack got %s: %v", body, err)
	}

	for key, want := range map[string]string{"moved": "302 Found, but xpd does not follow redirects", "gone": "refused", "bare": "begins with https://", "other": "does not define other"} {
		err := channel.Send(t.Context(), notify.Receiver{Way: notify.WaySlack, AddressKey: key}, keys, message)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, want %q", key, err, want)
		}
	}
}

func TestSend_command(t *testing.T) {
	t.Parallel()
	run := func(ctx context.Context, script string) error {
		return channel.Send(ctx, notify.Receiver{Way: notify.WayCommand, Command: []string{"/bin/sh", "-c", script}}, "", message)
	}
	out := writeTempFile(t, "")
	err := run(t.Context(), `{ printf '%s\n' "$XPD_MESSAGE_TITLE"; cat; } > `+out)
	text, _ := os.ReadFile(out)
	if title, rest, _ := strings.Cut(string(text), "\n"); err != nil || title != message.Title() || !json.Valid([]byte(rest)) {
		t.Errorf("the command got %q: %v", text, err)
	}
	if err := run(t.Context(), "echo no pager >&2; exit 7"); err == nil || err.Error() != "exit status 7 no pager" {
		t.Errorf("a command that fails: %v", err)
	}
}

// smtpSession is an SMTP session that accepts mail. If the session has a password, the client must authenticate first.
type smtpSession struct {
	password string
	offers   []string // The authentication mechanisms. Only PLAIN and LOGIN work.
	in       bool
	letters  chan *mail.Message
}

func (p *smtpSession) AuthMechanisms() []string { return p.offers }
func (p *smtpSession) Reset()                   {}
func (p *smtpSession) Logout() error            { return nil }

func (p *smtpSession) Rcpt(string, *smtp.RcptOptions) error { return nil }

// loginServer implements the LOGIN mechanism, in which the client sends the user and then the password.
type loginServer struct {
	box  *smtpSession
	step int
}

func (s *loginServer) Next(response []byte) (challenge []byte, done bool, err error) {
	if s.step++; s.step < 3 {
		return []byte("Next:"), false, nil
	}
	s.box.in = string(response) == s.box.password
	return nil, true, nil
}

func (p *smtpSession) Auth(mechanism string) (sasl.Server, error) {
	if mechanism == sasl.Login {
		return &loginServer{box: p}, nil
	} else if mechanism != sasl.Plain {
		return nil, smtp.ErrAuthFailed
	}
	return sasl.NewPlainServer(func(_, _, password string) error {
		if p.in = password == p.password; !p.in {
			return smtp.ErrAuthFailed
		}
		return nil
	}), nil
}

func (p *smtpSession) Mail(string, *smtp.MailOptions) error {
	if p.password != "" && !p.in {
		return smtp.ErrAuthRequired
	}
	return nil
}

func (p *smtpSession) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	p.letters <- m
	return err
}

func TestSend_mail(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // The test needs only this server's certificate.
	web.Close()
	secure := &tls.Config{Certificates: web.TLS.Certificates}
	ca := writeTempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})))
	keys := writeTempFile(t, "right = p#ss wörd\nwrong = SECRET\n")
	for name, tt := range map[string]struct{ offers, tls, ca, password, want, mechanisms string }{
		"a relay on the host":                {"off", "off", "", "", "", "PLAIN"},
		"STARTTLS":                           {"starttls", "starttls", ca, "right", "", "PLAIN"},
		"port 465":                           {"implicit", "implicit", ca, "right", "", "PLAIN"},
		"a wrong password":                   {"starttls", "starttls", ca, "wrong", "Authentication failed", "PLAIN"},
		"an untrusted certificate authority": {"starttls", "starttls", "", "right", "ca: FILE", "PLAIN"},
		"no STARTTLS":                        {"off", "starttls", "", "right", "STARTTLS", "PLAIN"},

		"CRAM-MD5 that does not work": {"starttls", "starttls", ca, "right", "", "CRAM-MD5 PLAIN"},
		"SCRAM that does not work":    {"implicit", "implicit", ca, "right", "", "SCRAM-SHA-256 NTLM LOGIN"},
		"only LOGIN on the same host": {"off", "off", "", "right", "", "LOGIN"},
		"neither PLAIN nor LOGIN":     {"starttls", "starttls", ca, "right", "Authentication failed", "CRAM-MD5"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			letters := make(chan *mail.Message, 1)
			r := notify.Receiver{Way: notify.WayMail, To: []string{"<a@x.example>"}, From: "xpd <xpd@x.example>", TLS: tt.tls, CA: tt.ca, Password: tt.password}
			box := smtpSession{letters: letters, offers: strings.Fields(tt.mechanisms)}
			if tt.password != "" {
				r.User, box.password = "xpd", "p#ss wörd"
			}
			srv := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return new(box), nil }))
			srv.AllowInsecureAuth = tt.tls == "off"
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			switch r.Server = ln.Addr().String(); tt.offers {
			case "starttls":
				srv.TLSConfig = secure
			case "implicit":
				ln = tls.NewListener(ln, secure)
			}
			go func() { _ = srv.Serve(ln) }()
			defer srv.Close()
			err = channel.Send(t.Context(), r, keys, message)
			if tt.want != "" || err != nil {
				if err == nil || tt.want == "" || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "SECRET") {
					t.Errorf("Send() = %v, want %q", err, tt.want)
				}
				return
			}
			if subject, err := new(mime.WordDecoder).DecodeHeader((<-letters).Header.Get("Subject")); subject != message.Title() {
				t.Errorf("the subject is %q: %v", subject, err)
			}
		})
	}
}
