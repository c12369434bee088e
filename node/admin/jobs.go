package admin

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/oarlock/oarlock/node"
)

// A Job is the record of a job of RunOnce; see [node.JobInfo].
type Job struct {
	Shard      int        `json:"shard"`
	Name       Text       `json:"name"`
	State      string     `json:"state"` // waiting, running or done
	Attempt    int        `json:"attempt"`
	Token      node.Token `json:"token,omitempty,string"`
	Node       string     `json:"node,omitempty"` // name of the node that is running the job
	Waiters    int        `json:"waiters"`
	Result     Text       `json:"result,omitempty"` // only with Query.Values
	ResultSize int        `json:"result_size"`
	Completed  time.Time  `json:"completed,omitzero"`
	Keep       Seconds    `json:"keep_seconds,omitempty"` // zero means forever
}

// Jobs returns a page of job records.
func (c *Client) Jobs(ctx context.Context, q Query) (Page[Job], error) {
	return get[Page[Job]](ctx, c, "jobs", q.values())
}

// ForgetJob deletes a job's record, so that the job can run again; see [node.Shard.ForgetJob]. w
// must select a shard.
func (c *Client) ForgetJob(ctx context.Context, w Where, name string) error {
	return post(ctx, c, "forget-job", w.values("name", name))
}

func (j Job) position() position { return position{j.Shard, string(j.Name)} }

func (j Job) size() int { return itemOverhead + len(j.Name) + len(j.Result) }

func (c *call) jobs() (Page[Job], error) {
	prefix, values, filtered := c.query.Get("prefix"), c.flag("values"), c.query.Has("state")
	state := parsed(c, "state", "give waiting, running or done", func(s string) (state node.JobState, err error) {
		err = state.UnmarshalText([]byte(s))
		return state, err
	})
	return listing[node.JobInfo, Job]{
		read: func(ctx context.Context, s *node.Shard, after string) iter.Seq2[node.JobInfo, error] {
			return s.JobsAfter(ctx, prefix, after)
		},
		convert: func(shard int, j node.JobInfo) (Job, bool) {
			job := Job{
				Shard: shard, Name: Text(j.Name), State: j.State.String(), Attempt: j.Attempt, Token: j.Token,
				Node: j.Holder.Label(), Waiters: j.Waiters, ResultSize: len(j.Result), Completed: j.Completed, Keep: seconds(j.Keep),
			}
			if values {
				job.Result = Text(j.Result)
			}
			return job, !filtered || j.State == state
		},
	}.page(c)
}

func (c *call) forgetJob() error {
	s, name := c.requiredShard(), c.required("name")
	if c.err != nil {
		return c.err
	}
	return s.ForgetJob(c.ctx(), name)
}

// job returns the job that the request names.
func (c *call) job() (node.JobInfo, error) {
	s, name := c.requiredShard(), c.required("name")
	if c.err != nil {
		return node.JobInfo{}, c.err
	}
	for job, err := range s.Jobs(c.ctx(), name) {
		if err != nil || job.Name == name {
			return job, err
		}
		break // A name sorts first among those with its prefix.
	}
	return node.JobInfo{}, fmt.Errorf("%w: the job %s has no record", node.ErrNotFound, quote(name))
}

// checkJobToken refuses a job that has run since the page showed it. Forgetting that run would repeat work
// that the operator believes to be undone.
func (c *call) checkJobToken() error {
	shown := node.Token(c.number("token"))
	job, err := c.job()
	if err == nil && c.query.Has("token") && job.Token != shown {
		return fmt.Errorf("%w: the job has changed meanwhile, and is now %v, so it was not forgotten", node.ErrConflict, job.State)
	}
	return err
}
