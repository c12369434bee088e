package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
)

// Limits of the answers that a client reads.
const (
	maxAnswer      = 256 << 20
	maxErrorAnswer = 64 << 10
)

// A Client calls the API of one node. It is safe for concurrent use.
//
// An answer of the API that reports a failure is an [*Error]. If a change fails with an error that
// matches [node.ErrUnknown], the change may have been made. After any other error it was not.
type Client struct {
	// URL is where the handler is mounted, such as "https://app-0:8080/admin".
	URL string
	// Token is sent as a bearer token, unless it is empty.
	Token string
	// HTTP sends the requests. Nil means http.DefaultClient. Redirects are never followed.
	HTTP *http.Client
}

// Where selects a shard, by its number or by a key as in [node.Node.Shard]. The zero value selects
// all shards in a listing or watch, and the shard of the record's own key in Get, Put and Delete.
type Where struct {
	Shard    int
	ShardKey string
}

// values returns the query for the shard and the given pairs of names and values.
func (w Where) values(pairs ...string) url.Values {
	query := url.Values{}
	if w.Shard != 0 {
		query.Set("shard", strconv.Itoa(w.Shard))
	}
	if w.ShardKey != "" {
		query.Set("shard_key", w.ShardKey)
	}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return query
}

// A Query selects a page of a listing.
type Query struct {
	Where
	Prefix  string
	Cursor  string // Next of the previous page; empty for the first page
	Limit   int    // items in a page, at most 1,000; zero means 100
	Waiting bool   // for Locks: only locks that have waiters
	State   string // for Jobs: only jobs in this state
	Values  bool   // include the values of records and locks, and the results of jobs
}

func (q Query) values() url.Values {
	query := q.Where.values("prefix", q.Prefix, "cursor", q.Cursor, "state", q.State, "values", strconv.FormatBool(q.Values))
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Waiting {
		query.Set("waiting", "true")
	}
	return query
}

func get[T any](ctx context.Context, c *Client, route string, query url.Values) (T, error) {
	return send[T](ctx, c, http.MethodGet, route, query, nil)
}

func getItems[T any](ctx context.Context, c *Client, route string) ([]T, error) {
	page, err := get[Page[T]](ctx, c, route, nil)
	return page.Items, err
}

func post(ctx context.Context, c *Client, route string, query url.Values) error {
	_, err := send[struct{}](ctx, c, http.MethodPost, route, query, nil)
	return err
}

// send makes a request and decodes its answer.
func send[T any](ctx context.Context, c *Client, method, route string, query url.Values, body []byte) (answer T, err error) {
	r, err := c.open(ctx, method, route, query, body, "application/json")
	if err != nil {
		return answer, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, maxAnswer))
	if err == nil {
		err = json.Unmarshal(b, &answer)
	}
	if err != nil {
		return answer, maybeDone(method, route, fmt.Errorf("read the answer: %w", err))
	}
	return answer, nil
}

// open makes a request, and returns the body of a successful answer.
func (c *Client) open(ctx context.Context, method, route string, query url.Values, body []byte, contentType string) (io.ReadCloser, error) {
	base, err := url.Parse(c.URL)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Host == "" {
		return nil, fmt.Errorf("%w: the URL is %s: give one such as http://127.0.0.1:8080/admin", node.ErrInvalid, quote(c.URL))
	}
	if strings.ContainsFunc(c.Token, unprintable) {
		return nil, fmt.Errorf("%w: the token has a line break or another control character", node.ErrInvalid)
	}
	target := base.JoinPath("v1", route)
	target.RawQuery, target.Fragment = query.Encode(), ""
	req, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	client := *cmp.Or(c.HTTP, http.DefaultClient)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := client.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		// A transport that is not the standard one may report no connections.
		if _, standard := client.Transport.(*http.Transport); (standard || client.Transport == nil) && !connected.Load() {
			return nil, err
		}
		return nil, maybeDone(method, route, err)
	}
	if resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), contentType) {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var failure errorBody
	if json.NewDecoder(io.LimitReader(resp.Body, maxErrorAnswer)).Decode(&failure) == nil && failure.Error != nil && failure.Error.Code != "" {
		failure.Error.Status = resp.StatusCode
		return nil, failure.Error
	}
	err = fmt.Errorf("%s answered with status %d, and not as the admin API does: check the URL and its path", base.Redacted(), resp.StatusCode)
	if resp.StatusCode >= http.StatusInternalServerError { // A proxy may have passed the request on.
		return nil, maybeDone(method, route, err)
	}
	return nil, err
}

// maybeDone marks the failure of a change whose answer was lost.
func maybeDone(method, route string, err error) error {
	if method == http.MethodGet || route == "backup" {
		return err
	}
	return fmt.Errorf("%w: %w", node.ErrUnknown, err)
}
