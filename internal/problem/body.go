package problem

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits for draining an oversized request body before the response. Many clients send the whole body before they read,
// and would report a broken connection if the server closed it earlier.
const (
	maxDrainBytes = 64 << 20
	drainTimeout  = 2 * time.Second
)

// Decode decodes the request body, which must be exactly one JSON value, into v. The size limit applies both before and
// after decompression. An invalid body yields a *Problem.
func Decode(w http.ResponseWriter, r *http.Request, limit int64, v any) error {
	media, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	patch := r.Method == http.MethodPatch && media == "application/merge-patch+json"
	if err != nil || media != "application/json" && !patch {
		return &Problem{Kind: MediaType(), Detail: "unsupported or missing content type: send Content-Type: application/json"}
	}
	body, err := readBody(w, r, limit)
	if err != nil {
		return err
	}
	return Unmarshal(body, v)
}

// readBody returns the whole request body, decompressed.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	var body io.Reader = http.MaxBytesReader(w, r.Body, limit)
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
	case "gzip", "x-gzip":
		decompressed, err := gzip.NewReader(body)
		if err != nil {
			return nil, &Problem{Kind: BadJSON(), Detail: "the body is not gzip-compressed, although the Content-Encoding header specifies gzip"}
		}
		body = http.MaxBytesReader(w, decompressed, limit)
	default:
		return nil, &Problem{Kind: MediaType(), Detail: "unsupported content encoding: send the body uncompressed, or with Content-Encoding: gzip"}
	}
	text, err := io.ReadAll(body)
	if err == nil {
		return text, nil
	}
	if e, ok := errors.AsType[*http.MaxBytesError](err); ok {
		drainBody(w, r)
		return nil, tooLarge(e.Limit)
	}
	return nil, &Problem{Kind: BadJSON(), Detail: "the body could not be read completely"}
}

// Limit returns middleware that rejects request bodies over limit bytes. A request with a Content-Length is rejected
// before the handler runs. Other requests fail when the handler reads past the limit.
func Limit(limit int64) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength > limit {
				drainBody(w, r)
				_ = tooLarge(limit).Write(w) // a write fails only if the client has disconnected
				return
			}
			r.Body = http.MaxBytesReader(w, r.Body, limit)
			next.ServeHTTP(w, r)
		})
	}
}

// drainBody discards the rest of the request body, unless the client is waiting for 100 Continue.
func drainBody(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Expect") != "" {
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(drainTimeout)) // the server resets the deadline for the next request
	_, _ = io.CopyN(io.Discard, r.Body, maxDrainBytes)                              // the client sees any read failure too
}

func tooLarge(limit int64) *Problem {
	return &Problem{Kind: TooLarge(), Detail: fmt.Sprintf("the body exceeds this route's limit of %d bytes", limit)}
}

// Unmarshal decodes data, which must be exactly one JSON value in UTF-8 without
// unknown fields. It returns a *Problem that names a field relative to v.
func Unmarshal(data []byte, v any) error {
	// encoding/json would replace invalid bytes with U+FFFD, which could make two different IDs equal.
	if !utf8.Valid(data) {
		return &Problem{Kind: BadJSON(), Detail: "the body is not valid UTF-8"}
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return jsonProblem(err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return &Problem{Kind: BadJSON(), Detail: fmt.Sprintf("more data follows the JSON value at byte %d", dec.InputOffset())}
	}
	return nil
}

func jsonProblem(err error) *Problem {
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		detail := "a JSON " + e.Value + " is not valid for this field"
		if e.Value == "bool" && e.Type.Kind() == reflect.String {
			detail += ": put the value in quotes"
		}
		return &Problem{Kind: Invalid(), Detail: detail, Field: jsonPath(e.Field)}
	}
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return &Problem{Kind: BadJSON(), Detail: fmt.Sprintf("%s at byte %d", e.Error(), e.Offset)}
	}
	if e, ok := errors.AsType[*time.ParseError](err); ok {
		return &Problem{Kind: BadJSON(), Detail: DescribeInvalidTime(e.Value)}
	}
	// encoding/json has no error type for an unknown field, so the field name is parsed from the message.
	if quoted, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		field, unquoteErr := strconv.Unquote(quoted)
		if unquoteErr != nil {
			field = quoted
		}
		return &Problem{Kind: UnknownField(), Detail: "unknown field", Field: field}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return &Problem{Kind: BadJSON(), Detail: "the body ends before the JSON value is complete"}
	}
	return &Problem{Kind: BadJSON(), Detail: err.Error()}
}

// DescribeInvalidTime returns the detail of the problem for a JSON string that is not a time in the format of RFC 3339.
func DescribeInvalidTime(text string) string {
	return fmt.Sprintf("%.60q is not a valid time: write a date, the letter T, a time with seconds and an offset, such as 2026-01-31T09:00:00Z", text)
}

// jsonPath removes the names of embedded structs from a field path of encoding/json. Only those names contain capital
// letters.
func jsonPath(path string) string {
	names := strings.Split(path, ".")
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return strings.ToLower(name) != name }), ".")
}
