package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// This file has the reports of the actions; see action.report.

func (c *call) reportSavedRecord() (notice, error) {
	rec, err := c.getRecord()
	if err != nil || uint64(rec.Mod) != c.number("revision") {
		return notice{}, err
	}
	stored := succeeded("The value of %s is stored.", c.quoted("key"))
	if e := c.editor; e != nil && e.position() == rec.position() && e.Mod == rec.Mod {
		return cmp.Or(e.Refusal, stored), nil
	}
	if refusal := c.liveRefusal(rec.Shard, string(rec.Key), rec.Mod); refusal != "" {
		return refusalNotice(rec.Key, refusal), nil
	}
	return stored, nil
}

func refusalNotice(key, refusal Text) notice {
	return thwarted("The value of %s is stored, but the service refuses it, and keeps its last valid value or its default: %s",
		quote(string(key)), string(refusal))
}

func (c *call) reportDeletedRecord() (notice, error) {
	_, err := c.getRecord()
	return whileAbsent(err, succeeded("The record %s is deleted.", c.quoted("key")))
}

// whileAbsent returns n if the error of a read says that the subject does not exist.
func whileAbsent(err error, n notice) (notice, error) {
	if errors.Is(err, node.ErrNotFound) {
		return n, nil
	}
	return notice{}, err
}

func (c *call) reportRevoke() (notice, error) {
	l, err := c.lock()
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return notice{}, err
	}
	latest := node.Token(c.number("token"))
	if at := slices.IndexFunc(l.Holders, func(p Party) bool { return p.Token <= latest }); at >= 0 {
		return underway("%s was asked to release the lock %s, and still holds it.", l.Holders[at].Node, c.quoted("name")), nil
	}
	return succeeded("The holders that were asked (%s) no longer hold the lock %s.", c.query.Get("holder"), c.quoted("name")), nil
}

func (c *call) reportForgottenJob() (notice, error) {
	_, err := c.job()
	return whileAbsent(err, succeeded("The job %s is forgotten, and runs when it is next requested.", c.quoted("name")))
}

func (c *call) reportCompletedJob() (notice, error) {
	job, err := c.job()
	if err != nil || job.State != node.JobDone {
		return notice{}, err
	}
	return succeeded("The job %s is recorded as complete.", c.quoted("name")), nil
}

func (c *call) reportResumedJobs() (notice, error) {
	if c.node.JobsHeld() {
		return notice{}, nil
	}
	return succeeded("Jobs are no longer held."), nil
}

func (c *call) describeDiscard() string {
	return fmt.Sprintf("The message %s from %s was discarded.", c.quoted("id"), c.quoted("key"))
}

func (c *call) reportDiscardedMessages() (notice, error) {
	v, err := c.entityView()
	hasSameReceiver := func(m EntityMessage) bool {
		return m.ToKind == c.query.Get("to_kind") && string(m.ToKey) == c.query.Get("to_key")
	}
	deleted := count(int(c.number("count")), "message")
	switch {
	case err != nil:
		return notice{}, err
	case slices.ContainsFunc(v.Messages, hasSameReceiver):
		return underway("Discarded %s, but further messages to %s are overdue.", deleted, c.quoted("to_key")), nil
	case c.number("count") == 0:
		return underway("Nothing was discarded, because no message to %s was waiting any longer.", c.quoted("to_key")), nil
	}
	return succeeded("Discarded %s to %s.", deleted, c.quoted("to_key")), nil
}

func (c *call) reportSavedTask() (notice, error) {
	t, err := c.taskView()
	if err != nil || uint64(t.Revision) != c.number("revision") {
		return notice{}, err
	}
	return t.expectRun("The value of " + c.quoted("key") + " is stored."), nil
}

func (c *call) reportResumedTask() (notice, error) {
	t, err := c.taskView()
	if err != nil || t.Paused || !t.Exists() {
		return notice{}, err
	}
	return t.expectRun("The pause of " + c.quoted("key") + " has ended."), nil
}

func (c *call) reportRestartedTask() (notice, error) {
	t, err := c.taskView()
	if err != nil || t.Paused || !t.Exists() {
		return notice{}, err
	}
	hasNewRun := c.query.Has("token") && t.Token != 0 && uint64(t.Token) != c.number("token")
	if hasNewRun {
		return t.expectRun("The task " + c.quoted("key") + " has restarted."), nil
	}
	return underway("No new run of %s is known yet. %s", c.quoted("key"), t.describe()), nil
}

func (c *call) reportPausedTask() (notice, error) {
	t, err := c.taskView()
	if err != nil || !t.Paused {
		return notice{}, err
	}
	return t.expectNoRun("The task " + c.quoted("key") + " is paused."), nil
}

func (c *call) reportDeletedTask() (notice, error) {
	t, err := c.taskView()
	if err != nil || t.Stored {
		return notice{}, err
	}
	return t.expectNoRun("The key " + c.quoted("key") + " is deleted from the set."), nil
}

// expectRun adds the task's state to a fact, after an action that should leave the task running.
func (t Task) expectRun(fact string) notice {
	switch {
	case t.Failing || t.State == bridge.TaskRetrying:
		return thwarted("%s %s", fact, t.describe())
	case t.State == bridge.TaskRunning || t.State == bridge.TaskFinished:
		return succeeded("%s %s", fact, t.describe())
	}
	return underway("%s %s", fact, t.describe())
}

// expectNoRun is like expectRun, after an action that should stop the task.
func (t Task) expectNoRun(fact string) notice {
	if slices.Contains([]string{bridge.TaskRunning, bridge.TaskRetrying, bridge.TaskStopping, taskUnknown}, t.State) {
		return underway("%s %s", fact, t.describe())
	}
	return succeeded("%s", fact)
}

// describe returns a sentence about the task's state.
func (t Task) describe() string {
	text := "The task is " + t.State
	switch {
	case t.State == taskUnknown:
		return "The task's holder does not answer."
	case t.Holder != "":
		text += " on " + t.Holder
	}
	if t.LastError != nil && (t.Failing || t.State == bridge.TaskRetrying) {
		return text + ", and has failed with: " + string(t.LastError.Text)
	}
	return text + "."
}

func (c *call) reportDrain() (notice, error) {
	m, err := c.memberHealth()
	isDrained := m.Up && m.Draining && m.Replicas == 0
	if !isDrained {
		return notice{}, err
	}
	return succeeded("The node %s is drained, and can be stopped.", m.Label()), nil
}

func (c *call) reportUndrain() (notice, error) {
	m, err := c.memberHealth()
	if !m.Up || m.Draining {
		return notice{}, err
	}
	return succeeded("The node %s is no longer draining.", m.Label()), nil
}

// pinMember keeps a report on the node that the request names now. The name may pass to a successor, and the
// cluster may forget the node.
func (c *call) pinMember() error {
	m, err := c.member()
	if err != nil {
		return err
	}
	c.query.Set("node", m.ID)
	c.query.Set("name", m.Label())
	return nil
}

func (c *call) reportRemoval() (notice, error) {
	m, err := c.memberHealth()
	name := withID(c.query.Get("name"), c.query.Get("node"))
	removed := succeeded("The node %s is removed.", name)
	switch {
	case !m.Removed: // The cluster forgets a removed node after a while.
		return whileAbsent(err, removed)
	case m.Replicas > 0:
		return underway("The node %s is removed, but its replicas are not yet rebuilt on other nodes.", name), nil
	}
	return removed, nil
}

// memberHealth is like member, and agrees with the rest of the page.
func (c *call) memberHealth() (node.MemberHealth, error) {
	m, err := c.member()
	if err != nil {
		return node.MemberHealth{}, err
	}
	h, err := c.clusterHealth()
	if err != nil {
		return node.MemberHealth{}, err
	}
	at := slices.IndexFunc(h.Members, func(other node.MemberHealth) bool { return other.ID == m.ID })
	if at < 0 {
		return node.MemberHealth{}, node.ErrNotFound
	}
	return h.Members[at], nil
}

func (c *call) reportUpgrade() (notice, error) {
	u, err := c.pendingUpgrade(c.ctx())
	if err != nil || u != nil {
		return notice{}, err
	}
	return succeeded("The upgrade is finished, and the cluster uses format %d.", c.node.ClusterFormat()), nil
}
