package console

// signInRoutes returns the routes that sign users in and out.
func signInRoutes() map[string]handler {
	return map[string]handler{
		"GET sign-in":               serveSignIn,
		"POST sign-in":              signIn,
		"GET sign-in/oidc":          beginOIDC,
		"GET sign-in/oidc/callback": finishOIDC,
		"POST sign-out":             signOut,
	}
}
