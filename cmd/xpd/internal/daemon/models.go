package daemon

import (
	"time"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/route"
	recommendapi "github.com/xpd-platform/xpd/recommend/httpapi"
	"github.com/xpd-platform/xpd/recommend/modelstore"
)

const modelPollInterval = time.Second // maximum delay before other nodes load a new recommendation model version or exclusion rule

func newModels(d *daemon) *modelstore.Server {
	return modelstore.New(modelstore.Options{
		DB: d.database, Definitions: pgstore.Beside{Store: d.service.Store}, Ready: d.checkReady, Tick: modelPollInterval, Now: time.Now,
		Logger: d.Logger, Registry: d.Registry,
	})
}

func modelRoutes(d *daemon) route.Table {
	return recommendapi.Table(recommendapi.Options{
		Recommend: d.models.Recommend, Models: d.models.Store(), Rules: d.models.Rules(), Guard: d.guard, Logger: d.Logger,
	})
}
