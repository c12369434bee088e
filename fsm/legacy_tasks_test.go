package fsm

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// From format 6 on, only a transaction with a condition ends the pause of a task.
func TestMachine_Txn_KeepsTaskPause(t *testing.T) {
	const task, marker = "oarlock/task/set/a/", "oarlock/task/set/"
	write := func(key, value string) *fsmpb.Op { return txnOp(nil, part(putOp(key, value))) }
	long, longest := strings.Repeat("1", 64<<10), strings.Repeat("1", MaxValue)
	for name, c := range map[string]struct {
		format      uint32
		key, before string
		op          *fsmpb.Op
		want        string
	}{
		"Put":         {6, task, "paused:1", write(task, "2"), "paused:2"},
		"LongValue":   {6, task, "paused:" + long, write(task, "2"), "paused:2"},
		"Delete":      {6, task, "paused:1", txnOp(nil, part(deleteOp(task))), "paused:"},
		"Read":        {6, task, "paused:1", txnOp(nil, readPart(task)), "paused:1"},
		"HasPrefix":   {6, task, "paused:1", write(task, "paused:2"), "paused:2"},
		"NoRoom":      {6, task, "paused:1", write(task, longest), longest},
		"NotPaused":   {6, task, "1", write(task, "2"), "2"},
		"Resume":      {6, task, "paused:1", txnOp(conditions(number(task, exists, eq, 1)), part(putOp(task, "1"))), "1"},
		"Marker":      {6, marker, "paused:1", write(marker, ""), ""},
		"OtherRecord": {6, "set/a", "paused:1", write("set/a", "2"), "2"},
		"OldFormat":   {5, task, "paused:1", write(task, "2"), "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t, Options{FirstVersion: c.format})
			s.claim("a", 1)
			s.want(fsmpb.Result_OK, putOp(c.key, c.before))
			s.want(fsmpb.Result_OK, c.op)
			read := s.want(fsmpb.Result_OK, txnOp(nil, readPart(c.key)))
			if got := string(read.Answers[0].GetRecord().GetValue()); got != c.want {
				t.Errorf("got the value %.20q, want %.20q", got, c.want)
			}
		})
	}
}
