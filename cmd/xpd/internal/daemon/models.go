package daemon

import (
	"context"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	recommendapi "github.com/xpd-platform/xpd/recommend/httpapi"
	"github.com/xpd-platform/xpd/recommend/modelstore"
)

const modelsEvery = time.Second // a new version or rule reaches the other nodes as much later

func newModels(d *daemon) *modelstore.Server {
	return modelstore.New(modelstore.Options{
		DB: d.database, Definitions: pgstore.Beside{Store: d.service.Store}, Ready: d.ready, Tick: modelsEvery, Now: time.Now,
		Logger: d.Logger, Registry: d.Registry,
	})
}

// train is the chore that trains the models.
func train(c chores) func(context.Context) error {
	return modelstore.Trainer{Server: c.models, Here: c.here}.Run
}

func modelRoutes(d *daemon) func(chi.Router) {
	return recommendapi.Routes(recommendapi.Options{
		Recommend: d.models.Recommend, Models: d.models.Store(), Rules: d.models.Rules(), Guard: d.guard, Logger: d.Logger,
	})
}
