package play

import (
	"net/http"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Service describes how to connect to a cluster.
type Service struct {
	URLs []string
	// Client returns a client for all urls that tries the first URL first.
	Client func(urls []string) (*client.Client, error)
}

// On returns the Service of a cluster on this machine.
func On(c *localcluster.Cluster) Service {
	hc := &http.Client{Transport: client.NewTransport(c.Trust())}
	return Service{URLs: c.URLs(), Client: func(urls []string) (*client.Client, error) {
		return client.NewWith(urls, client.Options{HTTP: hc, Token: c.Token(), Exposures: -1})
	}}
}
