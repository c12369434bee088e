package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/oarlock/oarlock/node"
)

const maxResponseSize = 8 << 20

// A feed is the value of a task.
type feed struct {
	Source  string `json:"source"`  // answers GET ?after=CURSOR with a batch
	Webhook string `json:"webhook"` // receives each batch in a POST
}

type batch struct {
	Events []json.RawMessage `json:"events"`
	Next   string            `json:"next"` // the cursor after these events
}

func (f feed) fetch(ctx context.Context, cursor string) (b batch, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, f.Source, nil)
	if err != nil {
		return b, err
	}
	query := request.URL.Query()
	query.Set("after", cursor)
	request.URL.RawQuery = query.Encode()
	body, err := send(request)
	if err == nil {
		err = json.Unmarshal(body, &b)
	}
	return b, err
}

// deliver includes the token, so that the webhook can refuse a process that has lost the feed.
func (f feed) deliver(ctx context.Context, b batch, token node.Token) error {
	body, err := json.Marshal(b)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, f.Webhook, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Fencing-Token", fmt.Sprint(uint64(token)))
	_, err = send(request)
	return err
}

func send(request *http.Request) ([]byte, error) {
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s %s: %s", request.Method, request.URL.Redacted(), response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
}
