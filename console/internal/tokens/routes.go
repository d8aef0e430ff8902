// Package tokens serves the pages on which admins manage tokens and console users.
package tokens

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes that manage tokens and console users.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET access":         tokensPage,
		"POST access":        createToken,
		"GET access/revoke":  revokeForm,
		"POST access/revoke": revokeToken,
		"GET access/people":  peoplePage,
		"POST access/people": changePerson,
	}
}
