package admin

import (
	"context"
	"net/url"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

const (
	// surveyTimeout limits a call that reads all shards one after another.
	surveyTimeout = 10 * time.Second
	// cronPrefix begins the name of the job that the attempts of a schedule share.
	cronPrefix = reservedPrefix + "cron/"
)

// A Schedule is the status of a schedule of package cron; see [cron.Status].
type Schedule struct {
	Name         string     `json:"name"`
	Schedule     string     `json:"schedule"`
	Paused       bool       `json:"paused"`
	Held         bool       `json:"held,omitempty"` // see Status.JobsHeld
	Nodes        int        `json:"nodes"`
	Next         time.Time  `json:"next,omitzero"`
	Overdue      Seconds    `json:"overdue_seconds"`
	Attempts     int        `json:"attempts"`
	Running      string     `json:"running,omitempty"`
	Last         time.Time  `json:"last,omitzero"`
	LastToken    node.Token `json:"last_token,omitempty,string"`
	Completed    int64      `json:"completed"`
	Skipped      int64      `json:"skipped"`
	LastError    string     `json:"last_error,omitempty"`
	LastErrorDue time.Time  `json:"last_error_due,omitzero"`
}

// Schedules lists the schedules of the cluster, sorted by name.
type Schedules struct {
	Items []Schedule `json:"items"`
	// Incomplete says why schedules may be missing. It is empty if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// Schedules returns all schedules.
func (c *Client) Schedules(ctx context.Context) (Schedules, error) {
	return get[Schedules](ctx, c, "schedules", nil)
}

// PauseSchedule calls [cron.Pause].
func (c *Client) PauseSchedule(ctx context.Context, name string) error {
	return post(ctx, c, "pause-schedule", url.Values{"name": {name}})
}

// ResumeSchedule calls [cron.Resume].
func (c *Client) ResumeSchedule(ctx context.Context, name string) error {
	return post(ctx, c, "resume-schedule", url.Values{"name": {name}})
}

// TriggerSchedule calls [cron.Trigger].
func (c *Client) TriggerSchedule(ctx context.Context, name string) error {
	return post(ctx, c, "trigger-schedule", url.Values{"name": {name}})
}

// DeleteSchedule calls [cron.Delete].
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	return post(ctx, c, "delete-schedule", url.Values{"name": {name}})
}

func (c *call) schedules() (Schedules, error) {
	ctx, cancel := context.WithTimeout(c.ctx(), surveyTimeout)
	defer cancel()
	all := Schedules{Items: []Schedule{}}
	list, err := cron.List(ctx, c.node)
	if err != nil && len(list) == 0 {
		return all, err
	}
	if err != nil {
		all.Incomplete = errorOf(err).Message
	}
	for _, s := range list {
		all.Items = append(all.Items, Schedule{
			Name: s.Name, Schedule: s.Schedule, Paused: s.Paused, Held: c.node.JobsHeld(), Nodes: s.Nodes,
			Next: s.Next, Overdue: seconds(s.Overdue), Attempts: s.Attempts, Running: s.Running,
			Last: s.Last, LastToken: s.LastToken, Completed: s.Completed, Skipped: s.Skipped,
			LastError: s.LastError, LastErrorDue: s.LastErrorDue,
		})
	}
	return all, nil
}

func (c *call) pauseSchedule() error { return cron.Pause(c.ctx(), c.node, c.query.Get("name")) }

func (c *call) resumeSchedule() error { return cron.Resume(c.ctx(), c.node, c.query.Get("name")) }

func (c *call) triggerSchedule() error { return cron.Trigger(c.ctx(), c.node, c.query.Get("name")) }

func (c *call) deleteSchedule() error { return cron.Delete(c.ctx(), c.node, c.query.Get("name")) }
