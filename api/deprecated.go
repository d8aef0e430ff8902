package api

import (
	"net/http"

	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// UnitStore is the store behind the routes that an application calls.
//
// Deprecated: Use [httpapi.UnitStore].
type UnitStore = httpapi.UnitStore

// UnitHandler serves treatments, exposures, events and aliases from any store.
//
// Deprecated: Use [httpapi.UnitHandler].
func UnitHandler(store httpapi.UnitStore) http.Handler { return httpapi.UnitHandler(store) }
