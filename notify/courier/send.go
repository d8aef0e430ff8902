package courier

import (
	"context"

	"github.com/xpd-platform/xpd/internal/webhook"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/notify/internal/channel"
)

// Keys is the path of the credentials file. The file is read for every message, so that changes take effect
// immediately.
type Keys string

// Send makes one attempt to deliver m to r. It implements Options.Send.
func (k Keys) Send(ctx context.Context, r notify.Receiver, m notify.Message) error {
	return channel.Send(ctx, r, string(k), m)
}

// Check returns an error if a credential that r needs is missing or invalid. It implements Options.Check.
func (k Keys) Check(r notify.Receiver) error {
	_, err := channel.ReadCredentials(r, string(k))
	return err
}

// Warn returns a warning if r's signing secret is not in the Standard Webhooks format, or "". It implements Options.Warn.
func (k Keys) Warn(r notify.Receiver) string {
	found, _ := channel.ReadCredentials(r, string(k)) // Check reports missing credentials.
	return webhook.WarnAboutSecret(r.Secret, found[r.Secret])
}
