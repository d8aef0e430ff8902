package console

// signInRoutes returns the routes that sign users in and out.
func signInRoutes() map[string]Handler {
	return map[string]Handler{
		"GET sign-in":               serveSignIn,
		"POST sign-in":              signIn,
		"GET sign-in/oidc":          beginOIDC,
		"GET sign-in/oidc/callback": finishOIDC,
		"POST sign-out":             signOut,
	}
}
