package entity

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

const (
	minAlarmBackoff = time.Second
	maxAlarmBackoff = 5 * time.Minute
)

// setAlarm replaces a record's alarm, and makes sure that its index entry is not too late.
//
// Postponing an alarm leaves the entry where it is, so a timeout that every call renews costs no
// writes to the index. The entry moves when its time comes. A new entry is never in the past, so an
// entity that keeps setting old alarms queues behind the others.
func setAlarm(r *pb.Record, alarm *pb.Alarm) {
	if alarm == r.Alarm {
		return
	}
	r.Alarm = alarm
	if alarm == nil {
		r.Wake = 0
	} else if wake := max(alarm.Due, time.Now().UnixNano()); r.Wake == 0 || wake < r.Wake {
		r.Wake = wake
	}
}

// markerOf returns the value of an alarm's marker, or "" if it needs none. An alarm has a marker if
// it has failed, or if its index entry is long after its time. That entry comes from the writer's
// clock, which may be wrong, so the index alone would not show that the alarm is due.
func markerOf(r *pb.Record) string {
	if r.Alarm == nil {
		return ""
	}
	indexedInTime := r.Wake-r.Alarm.GetDue() <= int64(maxAlarmBackoff)
	if r.Alarm.GetFailures() == 0 && indexedInTime {
		return ""
	}
	return string(marshalStored(&pb.Record{Wake: r.Wake, Alarm: &pb.Alarm{Due: r.Alarm.GetDue(), Failures: r.Alarm.GetFailures()}}))
}

// fire deals with an entry of the alarm index. After an error, the entry may still be there.
func (t *ownership) fire(w keyspace.Wake) error {
	j, err := t.begin(t.life, w.Key, 0)
	if err != nil {
		return err
	}
	defer j.end()
	var obsolete, ran bool
	var undecodable, failed error
	err = j.execute(nil, func(a *activation) (change, error) {
		inv, wake := a.newInvocation()
		obsolete = wake != w.At
		if obsolete {
			return nil, nil
		}
		// If no alarm is due, only move or remove the index entry. An entry without any alarm exists to
		// start a sweep of the receipts, which this write does.
		if due := inv.alarm.GetDue(); due == 0 || due > time.Now().UnixNano() {
			return func(r *pb.Record, _ *batch) { r.Wake = due }, nil
		}
		if err := a.awaitConfirmed(); err != nil {
			return nil, err
		}
		failed = t.runAlarm(j.ctx, inv)
		switch {
		case !inv.started:
			undecodable = failed
			return nil, nil
		case j.interrupted(failed):
			return nil, errInterrupted
		}
		ran = true
		return alarmOutcome(inv, failed), nil
	})
	subject := problem{ownership: t, key: w.Key, what: failingAlarm, code: finding.EntityFailing}
	if undecodable != nil || ran && failed != nil {
		t.problems.noteFailure(subject, base.WorkAlarm, 2*maxAlarmBackoff)
	} else if ran {
		t.problems.clear(subject)
	}
	switch {
	case err != nil || undecodable != nil:
		t.alarms.retried.Add(1)
		return cmp.Or(err, undecodable)
	case obsolete:
		return t.removeOrphan(j.ctx, w)
	case failed != nil:
		t.alarms.failed.Add(1)
		if !errors.Is(failed, call.ErrPanic) { // A panic was logged with its stack.
			t.log.Warn("an entity's alarm failed and will be retried", "key", w.Key, "err", failed)
		}
	case ran:
		t.alarms.ok.Add(1)
	}
	return nil
}

// awaitConfirmed keeps an alarm from starting if it has not committed, or if a successor has changed
// it. The wait ends with the ownership at the latest.
func (a *activation) awaitConfirmed() error {
	b, err := a.join(nil)
	if err != nil {
		return err
	}
	<-b.done
	return b.err
}

func (t *ownership) runAlarm(ctx context.Context, inv *invocation) error {
	inv.firing, inv.alarm = inv.alarm, nil
	inv.id, inv.request = inv.firing.Id, &pb.Request{Cause: t.origin(inv.cell.key)}
	inv.request.Cause.Alarm = inv.id
	h := t.onAlarm.Load()
	if h == nil {
		inv.started = true
		return errors.New("the key's holder has not called OnAlarm")
	}
	ctx, cancel := context.WithTimeout(delivery.InForward(ctx, t.draining), t.opts.AlarmTimeout)
	defer cancel()
	_, err := inv.invoke(base.InForeground(ctx), *h)
	return err
}

// alarmOutcome returns the change that records an alarm's completion or its next attempt.
func alarmOutcome(inv *invocation, err error) change {
	if err == nil {
		return func(r *pb.Record, b *batch) {
			r.Wake = 0
			inv.apply(r, b)
		}
	}
	alarm := inv.firing
	pause := min(minAlarmBackoff<<min(alarm.Failures, 16), maxAlarmBackoff)
	return func(r *pb.Record, _ *batch) {
		r.Alarm = &pb.Alarm{Due: alarm.Due, Id: alarm.Id, Failures: alarm.Failures + 1, Error: storedError(err)}
		r.Wake = time.Now().Add(pause - rand.N(pause/8)).UnixNano()
	}
}

// removeOrphan deletes an index entry to which no record refers. Such an entry remains when an
// operator has deleted or replaced an entity's record.
func (t *ownership) removeOrphan(ctx context.Context, w keyspace.Wake) error {
	entry, name, record := t.keys.Wake(w), t.keys.State(w.Key), &pb.Record{}
	if _, err := t.shard.Get(ctx, entry); isAbsent(err) {
		return nil
	}
	revision, err := readStored(ctx, t.shard, name, record)
	if err != nil || record.Wake == w.At {
		return err
	}
	txn := node.Txn{If: []node.Cond{node.ModIs(name, revision)}, Then: []node.Op{node.DeleteOp(entry)}}
	if markerOf(record) == "" {
		txn.Then = append(txn.Then, node.DeleteOp(t.keys.Marker(w.Bucket, w.Key)))
	}
	_, err = t.shard.Txn(ctx, txn)
	return err
}
