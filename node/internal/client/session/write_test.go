package session

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A caller may reuse its buffer as soon as a write returns, even if the operation is still queued.
func TestCopyValues(t *testing.T) {
	opsWith := func(value []byte) []*fsmpb.Op {
		branch := func() []*fsmpb.TxnOp {
			return []*fsmpb.TxnOp{{}, {Kind: &fsmpb.TxnOp_Put{Put: &fsmpb.Put{Value: value}}}}
		}
		return []*fsmpb.Op{
			{Kind: &fsmpb.Op_Put{Put: &fsmpb.Put{Value: value}}},
			{Kind: &fsmpb.Op_CompareAndSwap{CompareAndSwap: &fsmpb.CompareAndSwap{Value: value}}},
			{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{If: []*fsmpb.Condition{{Value: value}}, Then: branch(), Else: branch()}}},
		}
	}
	buffer := []byte("value")
	ops := opsWith(buffer)
	for _, op := range ops {
		copyValues(op)
	}
	clear(buffer)
	if diff := cmp.Diff(opsWith([]byte("value")), ops, protocmp.Transform()); diff != "" {
		t.Errorf("the operations changed with the buffer (-want +got):\n%s", diff)
	}
}
