package channel

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"

	"github.com/wneessen/go-mail"

	"github.com/xpd-platform/xpd/notify"
)

const maxSubject = 140 // the longest subject line of an email, in characters

func sendMail(ctx context.Context, r notify.Receiver, password string, m notify.Message) error {
	email := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(email.From(r.From), email.To(r.To...)); err != nil {
		return err
	}
	subject := []rune(m.Title())
	if len(subject) > maxSubject {
		subject = append(subject[:maxSubject-1], '…')
	}
	email.Subject(string(subject))
	email.SetMessageIDWithValue(m.ID + "@xpd.invalid")
	email.SetGenHeader("Auto-Submitted", "auto-generated")
	email.SetBodyString(mail.TypeTextPlain, m.Title()+"\n\n"+m.Details()+"\n")

	client, err := newMailClient(ctx, r, password)
	if err == nil {
		err = client.DialAndSendWithContext(ctx, email)
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("%s: %w; set ca: FILE to the certificate of the server's CA", r.Server, err)
	}
	if err != nil {
		return fmt.Errorf("%s, with tls: %s: %w", r.Server, r.TLS, err)
	}
	return nil
}

func newMailClient(ctx context.Context, r notify.Receiver, password string) (*mail.Client, error) {
	host, port, _ := net.SplitHostPort(r.Server) // ParseReceivers has validated the address
	number, _ := strconv.Atoi(port)
	tlsConfig := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if r.CA != "" {
		pem, err := os.ReadFile(r.CA)
		if err != nil {
			return nil, err
		}
		if tlsConfig.RootCAs = x509.NewCertPool(); !tlsConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s contains no certificate in PEM format", r.CA)
		}
	}
	options := []mail.Option{mail.WithPort(number), mail.WithTimeout(Timeout), mail.WithTLSConfig(tlsConfig), mail.WithoutNoop(), mail.WithoutRset()}
	// Prefer PLAIN and LOGIN. Many servers offer CRAM-MD5 or SCRAM but cannot verify them, and the library tries only one
	// mechanism. It chooses another mechanism only if the server offers neither PLAIN nor LOGIN.
	auth := mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin)
	switch r.TLS {
	case "implicit":
		options = append(options, mail.WithSSL())
	case "off": // ParseReceivers allows a password without TLS only for a local server
		options, auth = append(options, mail.WithTLSPolicy(mail.NoTLS)), mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlainNoEnc, mail.SMTPAuthLoginNoEnc)
	}
	if r.TLS != "implicit" { // with implicit TLS, the library must dial itself to know that the connection is encrypted
		options = append(options, mail.WithDialContextFunc(func(dialling context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(dialling, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = c.Close() }) // the library leaves the connection open after a rejection
			}
			return c, err
		}))
	}
	if r.User != "" {
		options = append(options, auth, mail.WithUsername(r.User), mail.WithPassword(password))
	}
	return mail.NewClient(host, options...)
}
