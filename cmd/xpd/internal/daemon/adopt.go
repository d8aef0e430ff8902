package daemon

import "github.com/xpd-platform/xpd/internal/credentials"

// adoptionSource returns the server to clone before the adoption, or "". A node that enters a running cluster ignores the option,
// because the cluster must see that the node has no data.
func (o Options) adoptionSource() string {
	if o.Join || o.Replaced != "" {
		return ""
	}
	return o.AdoptFrom
}

// readAdoptionPassword returns the password for Options.AdoptFrom, or "" if the credentials file has none.
func (o Options) readAdoptionPassword() (string, error) {
	const name = "adopt.password"
	file, err := credentials.Read(o.Keys)
	if err != nil {
		return "", err
	}
	values, _ := file.Get(name) // Certificate authentication needs no password.
	return values[name], nil
}
