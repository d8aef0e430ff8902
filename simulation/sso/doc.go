// Package sso tests single sign-on to the console of a cluster, with Debian's Glewlwyd as the OpenID Connect provider.
// It contains only tests. scripts/install-deps.sh sso provides Glewlwyd.
package sso
