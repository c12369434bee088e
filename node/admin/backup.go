package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/writeback"
)

const (
	backupType = "application/octet-stream"
	// backupBuffer delays the response, so that an early failure is still reported with its cause.
	backupBuffer = 1 << 20
)

// BackupOptions configures [Client.Backup]. A nil pointer selects the defaults.
type BackupOptions struct {
	Stale bool // see node.BackupOptions.Stale
}

// A HeldJob is a job for which calls wait while jobs are held; see [node.Node.JobsHeld].
type HeldJob struct {
	Shard   int  `json:"shard"`
	Name    Text `json:"name"`
	Waiters int  `json:"waiters"`
}

// Backup streams a backup of the cluster to w, verifies it on the way, and returns its description;
// see [node.Node.Backup]. After an error the output is incomplete.
func (c *Client) Backup(ctx context.Context, w io.Writer, o *BackupOptions) (node.BackupInfo, error) {
	query := url.Values{"stale": {strconv.FormatBool(o != nil && o.Stale)}}
	body, err := c.open(ctx, http.MethodPost, "backup", query, nil, backupType)
	if err != nil {
		return node.BackupInfo{}, err
	}
	defer body.Close()
	info, err := node.Inspect(io.TeeReader(body, writeback.Paced(w)))
	if err != nil {
		return node.BackupInfo{}, fmt.Errorf("the backup broke off (if the node failed, its audit log has the cause): %w", err)
	}
	return info, nil
}

// HeldJobs returns the jobs for which calls wait on the node that answers.
func (c *Client) HeldJobs(ctx context.Context) ([]HeldJob, error) {
	return getItems[HeldJob](ctx, c, "held-jobs")
}

// CompleteJob records a job as completed without running it; see [node.Shard.CompleteJob]. w must
// select a shard.
func (c *Client) CompleteJob(ctx context.Context, w Where, name string, result []byte, keep time.Duration) error {
	_, err := send[struct{}](ctx, c, http.MethodPost, "complete-job", w.values("name", name, "keep", keep.String()), result)
	return err
}

// CompleteSchedule calls [cron.Complete].
func (c *Client) CompleteSchedule(ctx context.Context, name string, through time.Time) error {
	return post(ctx, c, "complete-schedule", url.Values{"name": {name}, "through": {through.Format(time.RFC3339Nano)}})
}

// ResumeJobs ends the job hold of a restored cluster; see [node.Node.ResumeJobs].
func (c *Client) ResumeJobs(ctx context.Context) error { return post(ctx, c, "resume-jobs", nil) }

func (c *call) backup() error {
	o := &node.BackupOptions{Stale: c.flag("stale")}
	if c.err != nil {
		return c.err
	}
	name := time.Now().UTC().Format("oarlock-20060102T150405Z.backup")
	out := bufio.NewWriterSize(&stream{c: c, contentType: backupType, fileName: name}, backupBuffer)
	_, err := c.node.Backup(c.ctx(), out, o)
	if err == nil {
		err = out.Flush()
	}
	c.broken = err != nil && c.streaming
	return err
}

func (c *call) heldJobs() ([]HeldJob, error) {
	var jobs []HeldJob
	for _, j := range c.node.HeldJobs() {
		jobs = append(jobs, HeldJob{Shard: j.Shard, Name: Text(j.Name), Waiters: j.Waiters})
	}
	return jobs, nil
}

func (c *call) completeJob() error {
	s, name, keep := c.requiredShard(), c.required("name"), c.duration("keep")
	if c.err != nil {
		return c.err
	}
	if strings.HasPrefix(name, cronPrefix) { // All due times of the schedule share this job.
		return fmt.Errorf("%w: the job %s belongs to a schedule: mark the schedule's due times complete instead", node.ErrInvalid, quote(name))
	}
	return s.CompleteJob(c.ctx(), name, c.body, keep)
}

func (c *call) completeSchedule() error {
	c.required("through")
	through := parsed(c, "through", "give a time such as 2030-01-31T02:30:00Z", func(s string) (time.Time, error) {
		return time.Parse(time.RFC3339, s)
	})
	if c.err != nil {
		return c.err
	}
	return cron.Complete(c.ctx(), c.node, c.query.Get("name"), through)
}

func (c *call) resumeJobs() error { return c.node.ResumeJobs(c.ctx()) }
