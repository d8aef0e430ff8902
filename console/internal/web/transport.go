package web

import (
	"bytes"
	"fmt"
	"io"
	"net/http"

	"github.com/xpd-platform/xpd/client"
)

// inProcessTransport passes a client's requests directly to this process's API handler. It copies the viewer's host and
// remote address, because the API's access checks depend on them.
type inProcessTransport struct {
	api    http.Handler
	viewer *http.Request
}

// RoundTrip implements [http.RoundTripper].
func (t inProcessTransport) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	in := r.Clone(r.Context())
	if in.Body == nil {
		in.Body = http.NoBody
	}
	in.Host, in.RemoteAddr, in.RequestURI = t.viewer.Host, t.viewer.RemoteAddr, r.URL.RequestURI()
	a := &responseBuffer{header: http.Header{}}
	defer func() {
		if cause := recover(); cause != nil { // recover from an aborting handler, as net/http does
			resp, err = nil, fmt.Errorf("the API handler aborted the request: %v", cause)
		}
	}()
	t.api.ServeHTTP(a, in)
	if a.status == 0 {
		a.status = http.StatusOK
	}
	return &http.Response{
		Status: http.StatusText(a.status), StatusCode: a.status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: a.header, Body: io.NopCloser(&a.body), ContentLength: int64(a.body.Len()), Request: r,
	}, nil
}

// responseBuffer is an http.ResponseWriter that keeps the response in memory.
type responseBuffer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *responseBuffer) Header() http.Header { return a.header }

func (a *responseBuffer) WriteHeader(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status = status
	}
}

func (a *responseBuffer) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(p)
}

// APIClient returns an in-process API client that authenticates with token.
func (c *Server) APIClient(r *http.Request, token string) (*client.Client, error) {
	// The host is never resolved. It is localhost because the client sends tokens over http only to loopback addresses.
	return client.NewWith([]string{"http://localhost"}, client.Options{
		HTTP: &http.Client{Transport: inProcessTransport{c.API, r}}, Token: token, HedgeAfter: -1,
	})
}
