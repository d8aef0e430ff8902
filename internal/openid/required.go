package openid

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// RequiredClaims maps the name of each claim that a user must have to its accepted values.
type RequiredClaims map[string][]string

// ParseRequiredClaims parses entries of the form CLAIM=VALUE. Entries with the same claim are alternatives.
func ParseRequiredClaims(entries []string) (RequiredClaims, error) {
	required := RequiredClaims{}
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		if name, value = strings.TrimSpace(name), strings.TrimSpace(value); name == "" || value == "" {
			return nil, fmt.Errorf("%q must have the form CLAIM=VALUE, such as hd=shop.example", entry)
		}
		required[name] = append(required[name], value)
	}
	return required, nil
}

// isAnyMissing reports whether from lacks one of the claims.
func (r RequiredClaims) isAnyMissing(from claims) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(r)), func(name string) bool { return from.find(name) == nil })
}

// check returns an *Error unless each claim has an accepted value. A claim in the ID token overrides the same claim in UserInfo.
func (r RequiredClaims) check(fromToken, fromUserInfo claims) error {
	for _, name := range slices.Sorted(maps.Keys(r)) {
		from := fromToken
		if from.find(name) == nil {
			from = fromUserInfo
		}
		values := from.findList(name)
		if truth, isBoolean := from.find(name).(bool); isBoolean {
			values = []string{fmt.Sprint(truth)}
		}
		if !slices.ContainsFunc(values, func(value string) bool { return slices.Contains(r[name], value) }) {
			return &Error{
				Message: fmt.Sprintf("your account does not have the required value of the claim %q: sign in with your company account, "+
					"or ask an admin to check --oidc-require-claim", name),
				Cause: fmt.Errorf("the provider sent %.200q, and xpd accepts %q", strings.Join(values, ", "), r[name]),
			}
		}
	}
	return nil
}
