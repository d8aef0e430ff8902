package console

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/xpd-platform/xpd/client"
)

// inside hands the requests of a client to the API of this process, as if the viewer had
// sent them: whom the API is asked as and where from is what it judges by.
type inside struct {
	api    http.Handler
	viewer *http.Request
}

// RoundTrip implements [http.RoundTripper].
func (t inside) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	in := r.Clone(r.Context())
	if in.Body == nil {
		in.Body = http.NoBody
	}
	in.Host, in.RemoteAddr, in.RequestURI = t.viewer.Host, t.viewer.RemoteAddr, r.URL.RequestURI()
	a := &answer{header: http.Header{}}
	defer func() {
		if cause := recover(); cause != nil { // as net/http does for a handler that aborts
			resp, err = nil, fmt.Errorf("the API gave up: %v", cause)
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

// answer keeps what a handler writes.
type answer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status = status
	}
}

func (a *answer) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(p)
}

// ask returns a client of the API that may do what token allows.
func (c *console) ask(r *http.Request, token string) (*client.Client, error) {
	// The address is never looked up. It is one to which a token may be sent.
	return client.NewWith([]string{"http://localhost"}, client.Options{
		HTTP: &http.Client{Transport: inside{c.API, r}}, Token: token, HedgeAfter: -1,
	})
}

// refused returns the problem that an API answered with, if err is one.
func refused(err error) (*client.Problem, bool) { return errors.AsType[*client.Problem](err) }
