package httpapi

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// ParseDefinition reads a definition as POST /v1/experiments does, without a server. Its
// error is a *problem.Problem or an *experiment.InvalidError.
func ParseDefinition(text []byte) (experiment.Definition, error) {
	var req experiment.DefinitionInput
	if err := problem.Unmarshal(text, &req); err != nil {
		return experiment.Definition{}, err
	}
	return req.Parse()
}
