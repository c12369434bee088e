package command

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// recordOpBody returns the message of an operation on config records other than a plain write.
func recordOpBody(op *fsmpb.Op) proto.Message {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_DeletePrefix:
		return k.DeletePrefix
	case *fsmpb.Op_Add:
		return k.Add
	case *fsmpb.Op_Txn:
		return k.Txn
	case *fsmpb.Op_ExpireRecords:
		return k.ExpireRecords
	case *fsmpb.Op_AgeRecords:
		return k.AgeRecords
	case *fsmpb.Op_Compact:
		return k.Compact
	case *fsmpb.Op_Sweep:
		return k.Sweep
	case *fsmpb.Op_MarkTime:
		return k.MarkTime
	}
	return nil
}

// recordOpHasUnknown is the part of HasUnknownInside for operations on config records.
func recordOpHasUnknown(op *fsmpb.Op) bool {
	x := op.GetTxn()
	for _, c := range x.GetIf() {
		if HasUnknown(c) || c.Target > fsmpb.Condition_CREATE || c.Compare > fsmpb.Condition_GREATER {
			return true
		}
	}
	return slices.ContainsFunc(x.GetThen(), txnOpHasUnknown) || slices.ContainsFunc(x.GetElse(), txnOpHasUnknown) ||
		anyUnknown(op.GetExpireRecords().GetRecords()) || anyUnknown(op.GetAgeRecords().GetRecords())
}

func txnOpHasUnknown(o *fsmpb.TxnOp) bool {
	return HasUnknown(o) || HasUnknown(o.GetPut()) || HasUnknown(o.GetDelete()) || HasUnknown(o.GetAdd()) || HasUnknown(o.GetRead())
}

// validateRecordOp is the part of Validate for operations on config records.
func validateRecordOp(op *fsmpb.Op) string {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_Put:
		return validatePut(op, k.Put)
	case *fsmpb.Op_Delete:
		return validateKey(k.Delete.Key)
	case *fsmpb.Op_CompareAndSwap:
		x := k.CompareAndSwap
		return validatePut(op, &fsmpb.Put{Key: x.Key, Value: x.Value, Ttl: x.Ttl, Ephemeral: x.Ephemeral})
	case *fsmpb.Op_DeletePrefix:
		return validateSize("prefix", len(k.DeletePrefix.Prefix), 0, MaxKey)
	case *fsmpb.Op_Add:
		return validateKey(k.Add.Key)
	case *fsmpb.Op_Txn:
		return validateTxn(op, k.Txn)
	case *fsmpb.Op_ExpireRecords:
		return validateRefs(k.ExpireRecords.Records)
	case *fsmpb.Op_AgeRecords:
		return validateRefs(k.AgeRecords.Records)
	}
	return ""
}

func validateKey(key []byte) string { return validateSize("key", len(key), 1, MaxKey) }

func validatePut(op *fsmpb.Op, x *fsmpb.Put) string {
	if x.Ephemeral && x.Ttl != 0 {
		return "both ephemeral and with a ttl"
	}
	if x.Ephemeral && op.Session == 0 {
		return "needs a session"
	}
	return cmp.Or(validateKey(x.Key), validateSize("value", len(x.Value), 0, MaxValue), validateDuration("ttl", x.Ttl, MaxRecordTTL))
}

func validateRefs(refs []*fsmpb.RecordRef) string {
	if len(refs) > MaxRefs {
		return fmt.Sprintf("%d records, not up to %d", len(refs), MaxRefs)
	}
	for _, x := range refs {
		if reason := validateKey(x.Key); reason != "" {
			return reason
		}
		if x.Age < 0 {
			return "negative age"
		}
	}
	return ""
}

func validateTxn(op *fsmpb.Op, x *fsmpb.Txn) string {
	if n := len(x.If) + max(len(x.Then), len(x.Else)); n > MaxTxnOps {
		return fmt.Sprintf("%d conditions and operations, not up to %d", n, MaxTxnOps)
	}
	size := 0
	for _, c := range x.If {
		if reason := validateCondition(c); reason != "" {
			return reason
		}
		size += len(c.Key) + len(c.Value)
	}
	for _, ops := range [][]*fsmpb.TxnOp{x.Then, x.Else} {
		changes := map[string]bool{}
		for _, o := range ops {
			if reason := validateTxnOp(op, o); reason != "" {
				return reason
			}
			key := TxnOpKey(o)
			size += len(key) + len(o.GetPut().GetValue())
			if o.GetRead() != nil {
				continue
			}
			if changes[string(key)] {
				return "the same key changed twice"
			}
			changes[string(key)] = true
		}
	}
	if size > MaxTxnBytes {
		return fmt.Sprintf("keys and values of %d bytes, not up to %d", size, MaxTxnBytes)
	}
	return ""
}

func validateTxnOp(op *fsmpb.Op, o *fsmpb.TxnOp) string {
	if o.Kind == nil {
		return "operation without a kind"
	}
	if x := o.GetPut(); x != nil {
		return validatePut(op, x)
	}
	return validateKey(TxnOpKey(o))
}

func validateCondition(c *fsmpb.Condition) string {
	isBoolean := c.Number == 0 || c.Number == 1
	switch {
	case c.Target < 0 || c.Compare < 0:
		return "negative target or comparison"
	case c.Target == fsmpb.Condition_EXISTS && (c.Compare != fsmpb.Condition_EQUAL || !isBoolean):
		return "existence is equal to 0 or 1"
	case c.Target == fsmpb.Condition_VALUE && c.Number != 0, c.Target != fsmpb.Condition_VALUE && len(c.Value) > 0:
		return "a value's condition with a number, or a number's with a value"
	}
	return cmp.Or(validateKey(c.Key), validateSize("value", len(c.Value), 0, MaxValue))
}

// TxnOpKey returns the key that an operation of a transaction names, or nil if it has no kind.
func TxnOpKey(op *fsmpb.TxnOp) []byte {
	switch k := op.Kind.(type) {
	case *fsmpb.TxnOp_Put:
		return k.Put.Key
	case *fsmpb.TxnOp_Delete:
		return k.Delete.Key
	case *fsmpb.TxnOp_Add:
		return k.Add.Key
	case *fsmpb.TxnOp_Read:
		return k.Read.Key
	}
	return nil
}
