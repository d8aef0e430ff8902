package clickhouse

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/pipeline"
)

const (
	// idleTimeout is below the 3 s after which servers close an idle connection. A POST that races with that close
	// would fail and is not retried.
	idleTimeout = 2 * time.Second
	maxLine     = 16 << 20 // bytes of one row of a result
	maxMessage  = 300      // bytes of a server's error message
)

// Client is an HTTP client for the database of one sink. It is not safe for concurrent use. Errors never contain the
// password.
type Client struct {
	address

	http     *http.Client
	host     string // the server that receives the requests: one of hosts
	params   url.Values
	password string
	keyName  string // the password's name in the credentials file, for error messages
}

// Connect returns a client for the address clickhouse://[USER@]HOST[:PORT][,…]/DATABASE[?tls=on|off&cluster=NAME]. The client
// sends its statements to the first server. Connect does not contact that server.
func Connect(s pipeline.Sink, keys pipeline.Keys) (*Client, error) {
	password := keys("password")
	a, err := parseAddress(s.To, s.CA != "" || password != "") // send a password in plain text only with an explicit tls=off
	if err != nil {
		return nil, err
	}
	transport, err := remote.Transport(s.CA)
	if err != nil {
		return nil, err
	}
	transport.IdleConnTimeout = idleTimeout
	c := &Client{address: a, host: a.hosts[0], password: password, keyName: s.KeyName("password")}
	c.http = &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	c.params = url.Values{"wait_end_of_query": {"1"}} // otherwise an error can arrive among the rows, after a status of 200
	c.requireConsistentReads()
	if c.IsCluster() {
		c.requireAllShards()
	}
	return c, nil
}

// Close closes the idle connections.
func (c *Client) Close() error {
	c.http.CloseIdleConnections()
	return nil
}

// Table returns the qualified SQL name of a table in the sink's database.
func (c *Client) Table(name string) string { return "`" + c.database + "`." + name }

// Versions returns the qualified SQL name of the table that holds all row versions of one of pipeline.Tables.
func (c *Client) Versions(name string) string { return c.Table(name + versionsSuffix) }

// disableSetting turns a setting off for c's requests if it is on. It checks first, because a server rejects settings
// that it does not know.
func (c *Client) disableSetting(ctx context.Context, setting string) error {
	on, err := c.Number(ctx, `SELECT count() FROM system.settings WHERE value != '0' AND name = `+Quote(setting))
	if on > 0 {
		c.params.Set(setting, "0")
	}
	return err
}

// requireConsistentReads makes a replica catch up with all acknowledged inserts before it runs a query. The setting
// has no effect on tables that are not replicated.
func (c *Client) requireConsistentReads() { c.params.Set("select_sequential_consistency", "1") }

// Session returns a Client whose temporary tables last until end is called. Regardless of the user's profile, its
// results are neither truncated nor served from the query cache.
func (c *Client) Session(ctx context.Context) (s *Client, end func(context.Context), err error) {
	s = new(*c)
	s.params = maps.Clone(c.params)
	if err := s.disableSetting(ctx, "use_query_cache"); err != nil {
		return nil, nil, err
	}
	for _, limit := range []string{"read", "group_by", "set", "join", "result", "timeout", "transfer", "distinct", "sort"} {
		s.params.Set(limit+"_overflow_mode", "throw")
	}
	s.params.Set("join_use_nulls", "0")
	s.params.Set("max_bytes_before_external_group_by", "2000000000")
	s.params.Set("session_id", rand.Text())
	s.params.Set("session_timeout", "300")
	return s, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		s.params.Set("session_timeout", "1")
		_ = s.Exec(ctx, `SELECT 1`) // on failure, the session expires after its original timeout
	}, nil
}

// Exec runs a statement.
func (c *Client) Exec(ctx context.Context, sql string) error {
	return c.post(ctx, "", []byte(sql), nil)
}

// Query calls visit with the fields of every row, in order. A NULL field has the value Null.
func (c *Client) Query(ctx context.Context, sql string, visit func(fields []string) error) error {
	return c.post(ctx, "", []byte(sql+"\nFORMAT TabSeparated"), visit)
}

// Rows runs a query and returns all rows.
func (c *Client) Rows(ctx context.Context, sql string) (rows [][]string, err error) {
	err = c.Query(ctx, sql, func(fields []string) error {
		rows = append(rows, fields)
		return nil
	})
	return rows, err
}

// Number returns the first field of a query's result as an integer, or 0 if the result has no row.
func (c *Client) Number(ctx context.Context, sql string) (int64, error) {
	rows, err := c.Rows(ctx, sql)
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	n, err := strconv.ParseInt(rows[0][0], 10, 64)
	if err != nil {
		return 0, c.notClickHouseError()
	}
	return n, nil
}

func (c *Client) notClickHouseError() error {
	return fmt.Errorf("the server at %s does not respond like ClickHouse: use the port of ClickHouse's HTTP interface, such as 8123", c.host)
}

var errSessionLocked = errors.New("the ClickHouse session is still in use")

// post sends a statement and its data or, if statement is empty, the statement in body. It calls visit, which may be nil,
// for each row of the result. It retries while the session is locked: a server releases a session only after it has
// responded, and rejects a statement that arrives earlier without running it.
func (c *Client) post(ctx context.Context, statement string, body []byte, visit func([]string) error) error {
	return poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := c.postOnce(ctx, statement, body, visit)
		if errors.Is(err, errSessionLocked) {
			return false, nil
		}
		return true, err
	})
}

func (c *Client) postOnce(ctx context.Context, statement string, body []byte, visit func([]string) error) error {
	u, params := url.URL{Scheme: c.scheme, Host: c.host, Path: "/"}, maps.Clone(c.params)
	if statement != "" {
		params.Set("query", statement)
	}
	if end, ok := ctx.Deadline(); ok && params.Has("session_id") { // otherwise the server keeps running a query that the client has abandoned
		params.Set("max_execution_time", strconv.Itoa(1+int(max(0, time.Until(end).Seconds()))))
	}
	u.RawQuery = params.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return c.connectionError(err)
	}
	req.SetBasicAuth(c.user, c.password)
	resp, err := c.http.Do(req)
	if err != nil {
		return c.connectionError(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
		if err != nil && !errorCode.Match(text) {
			return c.connectionError(fmt.Errorf("read the response with HTTP status %d: %w", resp.StatusCode, err))
		}
		return c.responseError(resp.StatusCode, string(text))
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if visit == nil {
			continue
		}
		if err := visit(splitFields(lines.Text())); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return c.connectionError(err)
	}
	return nil
}

// connectionError adds the server's address and advice to an error of the HTTP transport.
func (c *Client) connectionError(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err // drop the URL, which contains the statement
	}
	switch text := err.Error(); {
	case errors.Is(err, http.ErrSchemeMismatch), strings.Contains(text, "does not look like a TLS handshake"):
		err = errors.New("the port does not use TLS: use the server's https_port, or add ?tls=off to the address")
	case c.scheme == "http" && (errors.Is(err, io.EOF) || strings.Contains(text, "connection reset") || strings.Contains(text, "malformed HTTP")):
		err = fmt.Errorf("%w: if the server is running, use its http_port, or its https_port with ?tls=on", err)
	}
	return fmt.Errorf("ClickHouse at %s: %w", c.host, remote.Advise(err))
}

var errorCode = regexp.MustCompile(`^Code: (\d+)[.,] (?:e\.displayText\(\) = )?(?:DB::(?:Net)?Exception: )?`)

// responseError converts an error response to an error that says what failed and what to do.
func (c *Client) responseError(status int, text string) error {
	if c.password != "" {
		text = strings.ReplaceAll(text, c.password, "…")
	}
	code := "none"
	if m := errorCode.FindStringSubmatch(text); m != nil {
		code, text = m[1], text[len(m[0]):]
	}
	text, _, _ = strings.Cut(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " "), ", e.what()")
	text = strings.ToValidUTF8(text[:min(len(text), maxMessage)], "")
	switch code {
	case "192", "193", "194", "516": // UNKNOWN_USER, WRONG_PASSWORD, REQUIRED_PASSWORD, AUTHENTICATION_FAILED
		if strings.Contains(text, "Received from ") { // another shard has rejected this server
			text += ": check the user and the password in the cluster's remote_servers configuration"
			break
		}
		text = fmt.Sprintf("authentication failed for user %q: put the user in the address, and the password in each host's credentials file as %s",
			c.user, c.keyName)
	case "164", "291", "497": // READONLY, DATABASE_ACCESS_DENIED, ACCESS_DENIED
		text += fmt.Sprintf(": allow user %q to read, write, create and alter tables in the database %s", c.user, c.database)
	case "60", "372": // UNKNOWN_TABLE, SESSION_NOT_FOUND
		if text += " (code " + code + ")"; c.params.Has("session_id") {
			text += ". If the address is a load balancer, as on ClickHouse Cloud, use an address that always reaches the same replica"
		}
	case "279": // ALL_CONNECTION_TRIES_FAILED
		text += " (code 279): check that every shard is running and is listed in the sink's address"
	case "373": // SESSION_IS_LOCKED
		return errSessionLocked
	case "none":
		text = fmt.Sprintf("HTTP %d %s: use the port of ClickHouse's HTTP interface, such as 8123", status, text)
	default:
		text += " (code " + code + ")"
	}
	return &serverError{code, fmt.Sprintf("ClickHouse at %s: %s", c.host, text)}
}

// Null represents NULL in a row's fields. PostgreSQL text cannot contain this byte.
const Null = "\x00"

func splitFields(line string) []string {
	fields := strings.Split(line, "\t")
	for i, f := range fields {
		if f == `\N` {
			fields[i] = Null
		} else if strings.Contains(f, `\`) {
			fields[i] = unescape(f)
		}
	}
	return fields
}

func unescape(field string) string {
	out := make([]byte, 0, len(field))
	for i := 0; i < len(field); i++ {
		b := field[i]
		if b == '\\' && i+1 < len(field) {
			i++
			b = field[i]
			if j := strings.IndexByte("bfnrt0", b); j >= 0 {
				b = "\b\f\n\r\t\x00"[j]
			}
		}
		out = append(out, b)
	}
	return string(out)
}

// Quote returns texts as a comma-separated list of SQL string literals.
func Quote(texts ...string) string {
	var b strings.Builder
	for i, text := range texts {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteByte('\'')
		for _, c := range []byte(text) {
			if c < ' ' || c == '\'' || c == '\\' {
				fmt.Fprintf(&b, `\x%02X`, c)
			} else {
				b.WriteByte(c)
			}
		}
		b.WriteByte('\'')
	}
	return b.String()
}
