package verify

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A coordinator gives up on a job after this many unanswered polls in a row, or if the node has read
// nothing for stuckAfter.
const (
	maxFailedPolls = 3
	stuckAfter     = 2 * time.Minute
)

// A remoteJob is a job as its coordinator sees it.
type remoteJob struct {
	node  string
	start question

	answer                // the last answer
	total       int64     // bytes read since the start
	advancedAt  time.Time // when Read last changed
	failedPolls int
}

func (j *remoteJob) running() bool { return j.Result == nil }

func (j *remoteJob) fail(err error) {
	j.Result = &result{Err: err.Error()}
}

func (s *Service) ask(ctx context.Context, node string, q question) (a answer, err error) {
	if !s.Peers.Alive(node) {
		return a, errors.New("the node is down, or its disk is stalled")
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	ctx, cancel := context.WithTimeout(ctx, pollWait+s.Runtime.AttemptTimeout())
	defer cancel()
	body, err = s.Ask(ctx, node, Topic, body)
	if err != nil {
		return a, err
	}
	err = json.Unmarshal(body, &a)
	return a, err
}

// start starts the jobs. end frees them on their nodes, even if ctx has ended.
func (c *check) start(ctx context.Context, jobs []*remoteJob) (end func()) {
	syncx.Each(jobs, func(_ int, j *remoteJob) {
		a, err := c.ask(ctx, j.node, j.start)
		j.answer, j.advancedAt = a, time.Now()
		if err != nil {
			j.fail(err)
		}
	})
	return func() {
		syncx.Each(jobs, func(_ int, j *remoteJob) {
			_, _ = c.ask(c.Runtime.Ctx, j.node, question{Step: stepEnd, Job: j.start.Job}) // Otherwise the job expires.
		})
	}
}

// await returns when each job has a result, and reports the progress meanwhile.
func (c *check) await(ctx context.Context, jobs []*remoteJob) {
	before := c.progress.Bytes
	for slices.ContainsFunc(jobs, (*remoteJob).running) {
		c.onProgress(c.progress)
		syncx.Each(jobs, func(_ int, j *remoteJob) {
			if j.running() {
				c.pollRemote(ctx, j)
			}
		})
		c.progress.Bytes = before
		for _, j := range jobs {
			c.progress.Bytes += j.total
		}
	}
}

func (c *check) pollRemote(ctx context.Context, j *remoteJob) {
	a, err := c.ask(ctx, j.node, question{Step: stepPoll, Job: j.start.Job})
	if err != nil {
		j.failedPolls++
		if j.failedPolls == maxFailedPolls || !syncx.Sleep(ctx, pollWait) {
			j.fail(err)
		}
		return
	}
	if a.Read > j.Read {
		j.total += a.Read - j.Read
		j.advancedAt = time.Now()
	}
	j.answer, j.failedPolls = a, 0
	switch {
	case !j.running():
	case ctx.Err() != nil:
		j.fail(ctx.Err())
	case time.Since(j.advancedAt) > stuckAfter:
		j.fail(errors.New("the node reads nothing from its disk"))
	}
}
