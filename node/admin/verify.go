package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node"
)

const verifyRoute = "verify"

// A verifyLine is one line of the answer to verify. The last line has the report or an error.
type verifyLine struct {
	Progress *node.VerifyProgress `json:"progress,omitempty"`
	Report   *node.VerifyReport   `json:"report,omitempty"`
	Error    *Error               `json:"error,omitempty"`
}

// Verify looks for damage in the whole cluster; see [node.Node.Verify]. Damage is not an error. The
// check stops if ctx ends or the connection fails.
func (c *Client) Verify(ctx context.Context, o *node.VerifyOptions) (node.VerifyReport, error) {
	resp, err := c.open(ctx, http.MethodPost, verifyRoute, nil, nil, "application/x-ndjson")
	if err != nil {
		return node.VerifyReport{}, err
	}
	defer resp.Body.Close()
	for lines := json.NewDecoder(resp.Body); ; {
		var line verifyLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return node.VerifyReport{}, fmt.Errorf("verify: %w", io.ErrUnexpectedEOF)
		case err != nil:
			return node.VerifyReport{}, fmt.Errorf("verify: %w", err)
		case line.Error != nil:
			return node.VerifyReport{}, line.Error
		case line.Report != nil:
			return *line.Report, nil
		case line.Progress != nil && o != nil && o.Progress != nil:
			o.Progress(*line.Progress)
		}
	}
}

// verify streams one JSON object per line. The check runs in its own goroutine, so that a slow client does
// not hold it up, and so that proxies see traffic while it waits for another check.
func (c *call) verify() error {
	var report node.VerifyReport
	progress, done := make(chan node.VerifyProgress, 1), make(chan error, 1)
	ctx, cancel := context.WithCancel(c.ctx())
	defer cancel()
	go func() { // Stops with the check or with ctx. The loop below waits for it.
		var err error
		report, err = c.node.Verify(ctx, &node.VerifyOptions{Progress: func(p node.VerifyProgress) {
			select {
			case progress <- p:
			default:
			}
		}})
		done <- err
	}()
	out := json.NewEncoder(&stream{c: c, contentType: "application/x-ndjson"})
	for latest := (node.VerifyProgress{}); ; {
		if out.Encode(verifyLine{Progress: &latest}) != nil {
			cancel() // The client is gone.
		}
		select {
		case latest = <-progress:
		case <-time.After(heartbeat):
		case err := <-done:
			if err != nil {
				return errors.Join(err, out.Encode(verifyLine{Error: c.discloseError(err)}))
			}
			report.Problems = c.discloseAll(report.Problems)
			report.Skipped = c.discloseAll(report.Skipped)
			return out.Encode(verifyLine{Report: &report})
		}
	}
}
