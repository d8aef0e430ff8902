package openid

import "testing"

func TestReadName_trustsGoogleOnlyForItsOwnAddresses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		issuer, email, domain string
		isAccepted            bool
	}{
		{googleIssuer, "ann@shop.example", "shop.example", true},
		{googleIssuer, "ann@gmail.com", "", true},
		{googleIssuer, "ann@shop.example", "", false},
		{googleIssuer, "ann@notgmail.com", "", false},
		{"https://login.shop.example", "ann@shop.example", "", true},
	} {
		c := &Client{o: Options{Issuer: tt.issuer, NameClaim: emailClaim}}
		if _, err := c.readName(claims{"email": tt.email, "email_verified": true, "hd": tt.domain}); (err == nil) != tt.isAccepted {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
