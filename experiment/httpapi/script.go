package httpapi

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed" // for the library
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

//go:embed xpd.js
var script []byte

// serveScript serves the library for pages. Browsers go on using the copy that they have while
// they ask for a newer one, so that a node that hangs holds up no returning visitor.
func serveScript() http.HandlerFunc {
	tag := fmt.Sprintf(`W/"%.8x"`, sha256.Sum256(script))
	packed := sync.OnceValue(func() []byte {
		var b bytes.Buffer
		w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid, and a buffer takes everything
		_, _ = w.Write(script)
		_ = w.Close()
		return b.Bytes()
	})
	return func(w http.ResponseWriter, r *http.Request) {
		h, body := w.Header(), script
		h.Set("Content-Type", "text/javascript; charset=utf-8")
		h.Set("Cache-Control", "public, max-age=3600, stale-while-revalidate=604800")
		h.Set("ETag", tag)
		h.Set("Vary", "Accept-Encoding")
		h.Set("Access-Control-Allow-Origin", "*") // a module needs it, and this one has no secret
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			h.Set("Content-Encoding", "gzip")
			body = packed()
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
	}
}
