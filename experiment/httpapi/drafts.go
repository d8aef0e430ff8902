package httpapi

import (
	"context"

	"github.com/xpd-platform/xpd/internal/route"
)

// Drafts deletes experiments that never ran. The argument version must be the current version, or 0 to skip that check.
type Drafts interface {
	Delete(ctx context.Context, key string, version int64) error
}

func (s *server) deleteDraft(r *route.Request) (route.None, error) {
	if s.Drafts == nil {
		return route.None{}, kindNoRoute.problem("this server does not support deleting experiments")
	}
	key, err := KeyParam(r.Request)
	if err != nil {
		return route.None{}, err
	}
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.Drafts.Delete(r.Context(), key, version)
}
