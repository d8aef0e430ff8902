package httpapi

import (
	"context"
	"net/http"
)

// Drafts deletes an experiment that never ran, if it has that version; 0 stands for any.
type Drafts interface {
	Delete(ctx context.Context, key string, version int64) error
}

func deleteDraft(drafts Drafts) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		if drafts == nil {
			return kindNoRoute.problem("this service deletes no experiments", "")
		}
		key, err := KeyParam(r)
		if err != nil {
			return err
		}
		version, err := ifMatch(r)
		if err != nil {
			return err
		}
		if err := drafts.Delete(r.Context(), key, version); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
}
