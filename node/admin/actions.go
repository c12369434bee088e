package admin

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/oarlock/oarlock/fsm"
)

// An action is a route of the API as the dashboard offers it. GET of PREFIX/ui/name asks for
// confirmation, and POST runs the route. Both carry the route's parameters in the query, because
// form fields cannot hold arbitrary bytes.
type action struct {
	Title       string // also labels the button
	Consequence string
	Back        string // the page to return to
	detail      string // if set, the page to return to instead; it takes the action's parameter name
	done        string // the message on that page
	method      string // of the route; empty means POST
	route       string // empty means the action's own name
}

func actions() map[string]action {
	return map[string]action{
		"force-release": {
			Title: "Force release", Back: "locks", done: "The hold was released.",
			Consequence: "The holder may be in the middle of its work, and the next waiter starts at once. Only a check of the fencing token at the resource keeps the former holder out.",
		},
		"request-revoke": {
			Title: "Ask to release", Back: "locks", done: "The holders were asked to release the lock.",
			Consequence: "The holders are notified. They keep the lock until they release it themselves.",
		},
		"forget-job": {
			Title: "Forget job", Back: "jobs", done: "The job was forgotten.",
			Consequence: "The record is deleted, so the job runs again when it is next requested, even if it has completed.",
		},
		"discard-message": {
			Title: "Discard message", Back: "entities", done: "The message was discarded.",
			Consequence: "The message is deleted, and the sender's changes stay. An attempt that has begun may still take effect, so check the receiver before you make up for the message.",
		},
		"discard-messages": {
			Title: "Discard all messages", Back: "entities", done: "The messages were discarded.",
			Consequence: "All messages from this sender to this receiver are deleted, including those that are not listed. The sender's changes stay, and an attempt that has begun may still take effect.",
		},
		"complete-job": {
			Title: "Mark complete", Back: "jobs", done: "The job is marked complete.",
			Consequence: "The job is recorded as completed, with an empty result, and does not run. Do this only if its work was done.",
		},
		"complete-schedule": {
			Title: "Mark complete", Back: "cron", done: "The due time is marked complete.",
			Consequence: "Every due time up to and including this one is recorded as completed, and does not run. Do this only if their work was done.",
		},
		"resume-jobs": {
			Title: "Resume jobs", Back: homePage, done: "Jobs are running again.",
			Consequence: "Every job and due time whose completion the restore or recovery lost runs a second time, unless it was marked complete or skipped. This cannot be undone.",
		},
		"finish-upgrade": {
			Title: "Finish upgrade", Back: homePage, done: "The upgrade is finished.",
			Consequence: "The cluster's format rises now, and older binaries cannot run after that. This cannot be undone.",
		},
		"backup": {
			Title: "Download backup", Back: homePage,
			Consequence: "The file contains all records and job results, and is not encrypted.",
		},
		"pause-schedule": {
			Title: "Pause schedule", Back: "cron", done: "The schedule is paused.",
			Consequence: "No new run starts until the schedule is resumed. A run in progress continues.",
		},
		"resume-schedule": {
			Title: "Resume schedule", Back: "cron", done: "The schedule was resumed.",
			Consequence: "The due times that passed during the pause run now, up to the schedule's catch-up limit.",
		},
		"trigger-schedule": {
			Title: "Run now", Back: "cron", done: "A run was requested.",
			Consequence: "This adds an extra run. If a due time has failed, that due time is retried instead.",
		},
		"delete-schedule": {
			Title: "Delete schedule", Back: "cron", done: "The schedule was deleted.",
			Consequence: "If the schedule is started again, it repeats every due time since its configured start.",
		},
		"put-task": {
			Title: "Save task", Back: "tasks", done: "The task was saved.", method: http.MethodPut, route: "task",
		},
		"delete-task": {
			Title: "Delete task", Back: "tasks", done: "The task was deleted.", method: http.MethodDelete, route: "task",
			Consequence: "The task stops, and its value and any pause are removed. The service may add the key again. To prevent that, pause the task instead.",
		},
		"pause-task": {
			Title: "Pause task", Back: "tasks", done: "The task is paused.",
			Consequence: "The task stops, and its requests get status 503 until it is resumed.",
		},
		"resume-task": {
			Title: "Resume task", Back: "tasks", done: "The task was resumed.",
			Consequence: "The task runs again, except in processes whose --pause-tasks names it.",
		},
		"restart-task": {
			Title: "Restart task", Back: "tasks", done: "A restart was requested.",
			Consequence: "The task stops and runs again. A run that is already stopping and overruns its time loses the key, and the next run starts beside it. Only fencing then keeps the old run out.",
		},
		"pause-loop": {
			Title: "Pause loop", Back: "loops", detail: "loop", done: "The loop is paused.",
			Consequence: "No new call starts until the loop is resumed. Calls in progress continue. A paused loop is never reported as late.",
		},
		"resume-loop": {
			Title: "Resume loop", Back: "loops", detail: "loop", done: "The loop was resumed.",
			Consequence: "The round continues where it stopped. A loop with a schedule then runs every round that it has missed, unless you skip those rounds first.",
		},
		"trigger-loop": {
			Title: "Repeat round", Back: "loops", detail: "loop", done: "The round will be repeated.",
			Consequence: "The latest round runs again now for all keys, including those that have succeeded.",
		},
		"skip-loop-rounds": {
			Title: "Skip rounds", Back: "loops", detail: "loop", done: "The rounds were skipped.",
			Consequence: "Every unfinished round up to and including this one stops or never runs, so its remaining keys are left out. Failing keys are still retried. This cannot be undone.",
		},
		"delete-loop": {
			Title: "Delete loop", Back: "loops", done: "The loop was deleted.",
			Consequence: "The loop's progress, failing keys and missed rounds are forgotten. If a process runs the loop again, it starts as a new loop.",
		},
		"drain": {
			Title: "Drain node", Back: "nodes", done: "The node is drained and can be stopped.",
			Consequence: "All replicas move to other nodes. Keep the page open until the drain is done: the node stops draining two minutes after you leave.",
		},
		"undrain": {
			Title: "Undo drain", Back: "nodes", done: "The node takes replicas again.",
			Consequence: "Replicas, shards and partitions move back to the node.",
		},
		"remove": {
			Title: "Remove node", Back: "nodes", done: "The node was removed.",
			Consequence: "The node can never rejoin with its current directory. Its replicas are rebuilt once a spare node can take them.",
		},
		"put-record": {
			Title: "Save record", Back: "keys", done: "The record was saved.", method: http.MethodPut, route: "record",
		},
		"delete-record": {
			Title: "Delete record", Back: "keys", done: "The record was deleted.", method: http.MethodDelete, route: "record",
			Consequence: "Watchers see the deletion at once.",
		},
	}
}

// confirmation is the data of the page that asks before an action, and shows a drain's progress.
type confirmation struct {
	action
	Target string // the address to post to
	Cancel string // the address to return to
	Fields [][2]string
	Drain  *Drain
}

func (c *call) routeOf(name string, a action) (route, error) {
	return c.findRoute(cmp.Or(a.method, http.MethodPost), cmp.Or(a.route, name))
}

func (c *call) confirm(name string, a action) {
	rt, err := c.routeOf(name, a)
	if err == nil {
		err = c.admit(rt.permission)
	}
	if err == nil {
		err = c.parseQuery(rt.params)
	}
	if err != nil {
		c.renderError(page{Title: a.Title, Parent: a.Back}, err)
		return
	}
	c.showConfirmation(name, a, rt, nil)
}

// showConfirmation shows every parameter, so that a link cannot hide what it does.
func (c *call) showConfirmation(name string, a action, rt route, d *Drain) {
	data := confirmation{action: a, Target: name + "?" + c.query.Encode(), Cancel: c.returnAddress(a).String(), Drain: d}
	for _, param := range strings.Fields(rt.params) {
		value := Printable(c.query.Get(param))
		if m, err := c.node.FindMember(c.query.Get(param)); param == "node" && err == nil {
			value = m.Label() + " (" + m.ID + ")"
		}
		if c.query.Has(param) {
			data.Fields = append(data.Fields, [2]string{param, value})
		}
	}
	v := c.newView(page{Title: a.Title, Parent: a.Back})
	v.Data = data
	c.render(v, "confirm")
}

func (c *call) perform(name string, a action) {
	var result any
	rt, err := c.routeOf(name, a)
	if err == nil {
		result, err = c.run(rt, func() ([]byte, error) {
			if a.method != http.MethodPut {
				return nil, nil
			}
			// A browser sends each line break as %0D%0A.
			value, err := c.formValue("value", 6*fsm.MaxValue)
			return []byte(strings.ReplaceAll(value, "\r\n", "\n")), err
		})
	}
	d, isDrain := result.(Drain)
	switch {
	case c.streaming:
	case err != nil:
		c.renderError(page{Title: a.Title, Parent: a.Back}, err)
	case isDrain && !d.Done:
		c.showConfirmation(name, a, rt, &d)
	default:
		back := c.returnAddress(a)
		back.RawQuery = strings.TrimPrefix(back.RawQuery+"&done="+name, "&") // app.js expects this parameter last.
		c.redirect(back.String())
	}
}

// returnAddress returns the page that follows an action. For a task, that is the list of its set.
func (c *call) returnAddress(a action) *url.URL {
	if set := c.query.Get("set"); set != "" {
		return &url.URL{Path: "task-set", RawQuery: "set=" + url.QueryEscape(set)}
	}
	if a.detail != "" {
		return &url.URL{Path: a.detail, RawQuery: "name=" + url.QueryEscape(c.query.Get("name"))}
	}
	return &url.URL{Path: a.Back}
}
