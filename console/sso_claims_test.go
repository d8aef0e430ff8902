package console_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/internal/openid"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestSSO_providerClaims(t *testing.T) {
	t.Parallel()
	api := newSSOService(t)
	overage := func(email string) claims {
		return claims{"email": email, "groups": nil, "_claim_names": claims{"groups": "src1"}, "_claim_sources": claims{"src1": claims{}}}
	}
	const noGroups, wrongClaim = "sent no groups", "does not have the required value of the claim"
	domains := []string{"hd=shop.example", "hd=shop.test"}
	for name, c := range map[string]struct {
		idClaims, accessClaims, userInfo claims
		required                         []string
		refusal                          string
	}{
		"a required claim":              {idClaims: claims{"hd": "shop.test"}, required: domains},
		"a list and a boolean":          {idClaims: claims{"amr": []string{"pwd", "mfa"}}, required: []string{"amr=mfa", "email_verified=true"}},
		"a required claim in UserInfo":  {userInfo: claims{"sub": "1", "hd": "shop.test"}, required: domains},
		"a missing claim":               {required: domains, refusal: wrongClaim},
		"another value":                 {idClaims: claims{"hd": "other.example"}, required: domains, refusal: wrongClaim},
		"only one of two claims":        {idClaims: claims{"hd": "shop.test"}, required: append([]string{"amr=mfa"}, domains...), refusal: wrongClaim},
		"overage with individual roles": {idClaims: overage("guest@shop.example")},
		"overage without such roles":    {idClaims: overage("ann@shop.example"), refusal: "because there are too many"},
		"groups in the access token":    {idClaims: claims{"groups": nil}, accessClaims: claims{}},
		"another user's access token":   {idClaims: claims{"groups": nil}, accessClaims: claims{"sub": "2"}, refusal: noGroups},
		"another client's access token": {idClaims: claims{"groups": nil}, accessClaims: claims{"azp": "other"}, refusal: noGroups},
		"another issuer's access token": {idClaims: claims{"groups": nil}, accessClaims: claims{"iss": "https://other.example"}, refusal: noGroups},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newSSOBrowser(t, api, newMockProvider(t, httptest.NewServer), func(o *openid.Options, _ *console.Options) {
				var err error
				o.RequiredClaims, err = openid.ParseRequiredClaims(c.required)
				testkit.NoError(t, err)
			})
			b.provider.set(func(p *mockProvider) {
				if p.idClaims, p.accessClaims = c.idClaims, c.accessClaims; c.userInfo != nil {
					p.userInfo = c.userInfo
				}
			})
			if w := b.signInBySSO(); c.refusal != "" {
				b.wantRefused(w, c.refusal)
			} else {
				b.wantStatus("/console/experiments", http.StatusOK)
			}
		})
	}
}
