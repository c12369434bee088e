package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// A Client calls the API of one node. It is safe for concurrent use.
//
// An answer of the API that reports a failure is an [*Error]. If a change fails with an error that
// matches [node.ErrUnknown], the change may have been made. After any other error it was not.
type Client struct {
	// URL is where the handler is mounted, such as "https://app-0:8080/admin". A user and password
	// in it are for a proxy with Basic authentication.
	URL string
	// Token is sent as a bearer token, unless it is empty. As in [BearerTokens], it may be the
	// contents of a text file.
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
	req, err := c.newRequest(ctx, method, route, query, body)
	if err != nil {
		return answer, err
	}
	return exchange[T](c, req, isChange(method, route))
}

// exchange is send for a complete request.
func exchange[T any](c *Client, req *http.Request, change bool) (answer T, err error) {
	resp, err := c.openRequest(req, change, "application/json")
	if err != nil {
		return answer, err
	}
	defer resp.Body.Close()
	answer, err = decodeAnswer[T](resp, change)
	if err != nil {
		return answer, maybeDone(change, fmt.Errorf("read the answer: %w", err))
	}
	return answer, nil
}

// open makes a request, and returns the answer if it is successful.
func (c *Client) open(ctx context.Context, method, route string, query url.Values, body []byte, contentType string) (*http.Response, error) {
	req, err := c.newRequest(ctx, method, route, query, body)
	if err != nil {
		return nil, err
	}
	return c.openRequest(req, isChange(method, route), contentType)
}

func (c *Client) openRequest(req *http.Request, change bool, contentType string) (*http.Response, error) {
	resp, err := c.do(req, change)
	hasBothCredentials := c.Token != "" && req.URL.User != nil
	if err == nil && hasBothCredentials && asksForPassword(resp) {
		resp.Body.Close()
		req = req.Clone(req.Context())
		req.Body, _ = req.GetBody()     // It cannot fail.
		req.Header.Del("Authorization") // net/http fills it in from the URL.
		req.Header.Set(tokenHeader, cleanToken(c.Token))
		resp, err = c.do(req, change)
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), contentType) {
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, c.failure(resp, change)
}

func (c *Client) newRequest(ctx context.Context, method, route string, query url.Values, body []byte) (*http.Request, error) {
	base, err := url.Parse(c.URL)
	isHTTP := err == nil && (base.Scheme == "http" || base.Scheme == "https")
	if !isHTTP || base.Host == "" {
		return nil, fmt.Errorf("%w: the URL is %s: give one such as http://127.0.0.1:8080/admin", node.ErrInvalid, quote(printable.URL(c.URL)))
	}
	if strings.ContainsFunc(cleanToken(c.Token), unprintable) {
		return nil, fmt.Errorf("%w: the token has a line break or another control character", node.ErrInvalid)
	}
	target := base.JoinPath("v1", route)
	target.RawQuery, target.Fragment = query.Encode(), ""
	req, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+cleanToken(c.Token))
	}
	if route == "backup" {
		req.Header.Set(willConfirmHeader, "true")
	}
	return req, nil
}

// do sends a request once.
func (c *Client) do(req *http.Request, change bool) (*http.Response, error) {
	client := *cmp.Or(c.HTTP, http.DefaultClient)
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := client.Do(req.WithContext(httptrace.WithClientTrace(req.Context(), trace)))
	if err == nil {
		return resp, nil
	}
	if e, ok := errors.AsType[*url.Error](err); ok && req.URL.User != nil {
		e.URL = printable.URL(e.URL)
	}
	// A transport that is not the standard one may report no connections.
	_, standard := client.Transport.(*http.Transport)
	unsent := (standard || client.Transport == nil) && !connected.Load()
	return nil, maybeDone(change && !unsent, err)
}

// asksForPassword reports whether a proxy has refused a request for lack of Basic credentials.
func asksForPassword(resp *http.Response) bool {
	challenges := strings.ToLower(strings.Join(resp.Header.Values("WWW-Authenticate"), ","))
	return resp.StatusCode == http.StatusUnauthorized && strings.Contains(challenges, "basic")
}
