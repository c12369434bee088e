package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/storage/writeback"
)

// The routes of a recovery. Their body is a backup of any size, or empty.
const (
	planRecoveryRoute = "plan-recovery"
	recoverRoute      = "recover"
)

// PlanRecovery plans how the shards without a quorum can continue; see [node.Node.PlanRecovery].
func (c *Client) PlanRecovery(ctx context.Context, o *node.RecoveryOptions) (node.RecoveryPlan, error) {
	return sendRecovery[node.RecoveryPlan](ctx, c, planRecoveryRoute, url.Values{}, o)
}

// Recover carries out a plan of [Client.PlanRecovery]; see [node.Node.Recover].
func (c *Client) Recover(ctx context.Context, confirmation string, o *node.RecoveryOptions) error {
	_, err := sendRecovery[struct{}](ctx, c, recoverRoute, url.Values{"confirmation": {confirmation}}, o)
	return err
}

func sendRecovery[T any](ctx context.Context, c *Client, route string, query url.Values, o *node.RecoveryOptions) (answer T, err error) {
	o = cmp.Or(o, &node.RecoveryOptions{})
	query.Set("allow_empty", strconv.FormatBool(o.AllowEmpty))
	query.Set("backup", strconv.FormatBool(o.Backup != nil))
	req, err := c.newRequest(ctx, http.MethodPost, route, query, nil)
	if err != nil {
		return answer, err
	}
	if o.Backup != nil {
		req.ContentLength, err = o.Backup.Seek(0, io.SeekEnd)
		if err != nil {
			return answer, fmt.Errorf("the backup is read twice, so it cannot be a pipe: %w", err)
		}
		file, size := &sharedFile{file: o.Backup}, req.ContentLength
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(io.NewSectionReader(file, 0, size)), nil }
		req.Body, _ = req.GetBody() // It cannot fail.
	}
	return exchange[T](c, req, isChange(req.Method, route))
}

// A sharedFile lets a repeated request read a file that the first request may still be reading.
type sharedFile struct {
	mu   sync.Mutex // guards the position in file
	file io.ReadSeeker
}

// ReadAt implements io.ReaderAt.
func (f *sharedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.file.Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	return io.ReadFull(f.file, p)
}

func (c *call) planRecovery() (plan node.RecoveryPlan, err error) {
	err = c.withRecoveryOptions(func(o *node.RecoveryOptions) (err error) {
		plan, err = c.node.PlanRecovery(c.ctx(), o)
		return err
	})
	return plan, err
}

func (c *call) recoverShards() error {
	confirmation := c.required("confirmation")
	return c.withRecoveryOptions(func(o *node.RecoveryOptions) error { return c.node.Recover(c.ctx(), confirmation, o) })
}

// uploadsBackup reports whether the route reads the body itself. Only the routes of a recovery accept
// the parameter.
func (c *call) uploadsBackup() bool { return c.flag("backup") }

// withRecoveryOptions calls f with the request's options. A backup is read twice, so it is kept in a
// temporary file meanwhile.
func (c *call) withRecoveryOptions(f func(*node.RecoveryOptions) error) error {
	o := &node.RecoveryOptions{AllowEmpty: c.flag("allow_empty")}
	if c.err != nil {
		return c.err
	}
	if !c.uploadsBackup() {
		return f(o)
	}
	// The node's directory may be the only writable or large place in a container.
	file, err := createUpload(c.r.ContentLength, os.TempDir(), bridge.Of(c.node).Runtime.Config.Dir)
	if err != nil {
		return fmt.Errorf("store the backup: %w", err)
	}
	if os.Remove(file.Name()) != nil { // Except on Windows, not even a crash leaves the file behind.
		defer func() { _ = os.Remove(file.Name()) }()
	}
	defer file.Close()
	if _, err := io.Copy(uploadWriter{writeback.Paced(file), filepath.Dir(file.Name())}, c.r.Body); err != nil {
		return fmt.Errorf("store the backup: %w", err)
	}
	o.Backup = file
	err = f(o)
	if errors.Is(err, node.ErrBadBackup) || errors.Is(err, node.ErrForeignCluster) {
		return fmt.Errorf("%w: %w", node.ErrInvalid, err)
	}
	return err
}

// createUpload creates a temporary file in the first directory that can take it. The size is negative if
// it is unknown.
func createUpload(size int64, dirs ...string) (*os.File, error) {
	var errs []error
	for _, dir := range dirs {
		if dir == "" { // The node has no directory.
			continue
		}
		if err := checkRoom(dir, size); err != nil {
			errs = append(errs, err)
			continue
		}
		file, err := os.CreateTemp(dir, "oarlock-upload-*")
		if err == nil {
			return file, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// An uploadWriter stops before the volume of dir is full, which could fail the node.
type uploadWriter struct {
	file io.Writer
	dir  string
}

// Write implements io.Writer.
func (w uploadWriter) Write(p []byte) (int, error) {
	if err := checkRoom(w.dir, int64(len(p))); err != nil {
		return 0, err
	}
	return w.file.Write(p)
}

func checkRoom(dir string, size int64) error {
	if size > writeback.Room(dir) {
		return fmt.Errorf("%w: the file does not fit into %s: free some space, or give the backup to a node with room", node.ErrNoSpace, dir)
	}
	return nil
}
