package daemon

import (
	"context"
	"errors"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/openid"
)

// OIDC configures single sign-on to the console with OpenID Connect. The zero value disables it.
type OIDC struct {
	Client        *openid.Client
	GroupRoles    *access.GroupRoles // required with Client
	ConsoleOrigin string             // see console.Options.ExternalOrigin
}

// checkOIDC rejects options that contradict sign-in with OpenID Connect.
func (o Options) checkOIDC() error {
	switch {
	case o.OIDC.Client == nil:
		return nil
	case o.TokenFile == "":
		return errors.New("--oidc-issuer requires --tokens: without tokens, every client has full access, whether signed in or not")
	case o.Proxy != nil:
		return errors.New("--oidc-issuer and --sign-in-proxy cannot be combined: choose one kind of single sign-on")
	}
	return nil
}

// probeOIDCProvider logs a warning if the provider is unusable when the node starts, and then waits until ctx ends.
func (o Options) probeOIDCProvider(ctx context.Context) error {
	if err := o.OIDC.Client.Check(ctx); err != nil && ctx.Err() == nil {
		o.Logger.WarnContext(ctx, "the OpenID Connect provider cannot be used now; each sign-in tries again, and token sign-in works", "error", err)
	}
	<-ctx.Done()
	return nil
}
