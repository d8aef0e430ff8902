package httpapi

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	_ "embed" // for the library
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"
)

//go:embed xpd.js
var scriptSource []byte

// serveScript serves the browser SDK. Browsers use their cached copy while they revalidate it, so a hung node does not
// block returning visitors.
func serveScript() http.HandlerFunc {
	script := regexp.MustCompile(`(?m)^ +(//.*)?`).ReplaceAll(scriptSource, nil) // Indentation and indented comments would only slow down the page.
	tag := fmt.Sprintf(`W/"%.8x"`, sha256.Sum256(script))
	gzipped := sync.OnceValue(func() []byte {
		var b bytes.Buffer
		w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // The level is valid, and writes to a buffer cannot fail.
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
		h.Set("Access-Control-Allow-Origin", "*") // Modules need CORS, and the script is public.
		if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			h.Set("Content-Encoding", "gzip")
			body = gzipped()
		}
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
	}
}
