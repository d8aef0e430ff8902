// Package signin signs users in to the console, with a token or with OpenID Connect, and signs them out. Package web
// checks the session of each request.
package signin

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes that sign users in and out.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET sign-in":               serveSignIn,
		"POST sign-in":              signIn,
		"GET sign-in/oidc":          beginOIDC,
		"GET sign-in/oidc/callback": finishOIDC,
		"POST sign-out":             signOut,
	}
}
