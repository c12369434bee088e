package command

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Reasons are replicated state, so each malformed operation must keep its exact text.
func TestValidate_ReasonsNeverChange(t *testing.T) {
	quoted := func(n int) string { return `"` + strings.Repeat("x", n) + `"` }
	lock := func(fields string) string { return `session:1 lock{name:"a" ` + fields + `}` }
	for _, c := range []struct{ op, want string }{
		{`put{key:"k"}`, ""},
		{lock(`names:"b"`), ""},
		{``, "no kind"},
		{`guards{}`, "guard without a kind"},
		{`open_session{}`, "node of 0 bytes, not 1 to 255"},
		{`open_session{node:"a"}`, "nonce of 0 bytes, not 16 to 16"},
		{`open_session{node:"a" nonce:` + quoted(16) + `}`, "ttl of 0s, not up to 24h0m0s"},
		{`renew{` + strings.Repeat("ids:1 ", MaxIDs+1) + `}`, "65537 sessions, not up to 65536"},
		{`renew{ids:1 ttls:1}`, "not one ttl and token for each session"},
		{`renew{ids:1 ids:2 ttls:1 heard:1}`, "not one ttl and token for each session"},
		{`renew{ids:1 ttls:0 heard:1}`, "ttl of 0s, not up to 24h0m0s"},
		{`checkpoint{sessions{silence:-1}}`, "negative silence"},
		{`cancel_lock{}`, "cancels nothing or itself"},
		{`lock{}`, "needs a session"},
		{lock(strings.Repeat(`names:"b" `, 65)), "65 further names, not up to 64"},
		{lock(`kind:JOB mode:SHARED`), "kind, mode and number of names do not combine"},
		{lock(`names:"a"`), "the same name twice"},
		{lock(`mode:PERMIT`), "0 permits, not 1 to 1048576"},
		{lock(`permits:1`), "permits of what is no semaphore"},
		{lock(`value:` + quoted(MaxLockValue+1)), "value of 65537 bytes, not 0 to 65536"},
		{lock(`max_hold:-1 grace:-1`), "max hold of -1ns, not 0 to 8784h0m0s"},
		{lock(`grace:-1`), "grace of -1ns, not 0 to 24h0m0s"},
		{`unlock{kind:-1}`, "negative kind"},
		{`unlock{}`, "name of 0 bytes, not 1 to 1024"},
		{`job_done{name:"a" keep:-1}`, "negative keep or time"},
		{`job_done{name:"a" result:` + quoted(MaxJobResult+1) + `}`, "result of 65537 bytes, not 0 to 65536"},
		{`end_grace{name:"a" left:-1}`, "time left of -1ns, not 0 to 24h0m0s"},
		{`pass_time{}`, "time of 0s, not up to 1m0s"},
		{`put{}`, "key of 0 bytes, not 1 to 1024"},
		{`put{key:"k" ttl:-1}`, "ttl of -1ns, not 0 to 8784h0m0s"},
		{`put{ephemeral:true ttl:1}`, "both ephemeral and with a ttl"},
		{`put{ephemeral:true}`, "needs a session"},
		{`delete_prefix{prefix:` + quoted(MaxKey+1) + `}`, "prefix of 1025 bytes, not 0 to 1024"},
		{`age_records{records{key:"k" age:-1}}`, "negative age"},
		{`expire_records{` + strings.Repeat("records{} ", MaxRefs+1) + `}`, "4097 records, not up to 4096"},
		{`txn{` + strings.Repeat("then{} ", MaxTxnOps+1) + `}`, "129 conditions and operations, not up to 128"},
		{`txn{then{}}`, "operation without a kind"},
		{`txn{else{put{key:"k"}} else{delete{key:"k"}}}`, "the same key changed twice"},
		{`txn{if{target:-1}}`, "negative target or comparison"},
		{`txn{if{number:2}}`, "existence is equal to 0 or 1"},
		{`txn{if{target:VALUE number:1}}`, "a value's condition with a number, or a number's with a value"},
		{
			`txn{` + strings.Repeat(`if{key:"k" target:VALUE value:`+quoted(MaxValue)+`}`, 2) + `}`,
			"keys and values of 1048578 bytes, not up to 1048576",
		},
	} {
		op := new(fsmpb.Op)
		if err := prototext.Unmarshal([]byte(c.op), op); err != nil {
			t.Fatalf("%.80s: %v", c.op, err)
		}
		if got := Validate(op); got != c.want {
			t.Errorf("%.80s: got %q, want %q", c.op, got, c.want)
		}
	}
}
