package console

// tokenRoutes returns the routes that manage tokens and console users.
func tokenRoutes() map[string]Handler {
	return map[string]Handler{
		"GET access":         tokensPage,
		"POST access":        createToken,
		"GET access/revoke":  revokeForm,
		"POST access/revoke": revokeToken,
		"GET access/people":  peoplePage,
		"POST access/people": changePerson,
	}
}
