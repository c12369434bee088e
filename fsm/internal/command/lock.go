package command

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// An opWithKind is the body of an operation that names a kind of lock.
type opWithKind interface{ GetKind() fsmpb.Lock_Kind }

// An opWithName is the body of an operation on one lock name.
type opWithName interface{ GetName() []byte }

// lockOpBody returns the message of an operation on a lock, an election or a job.
func lockOpBody(op *fsmpb.Op) proto.Message {
	switch k := op.Kind.(type) {
	case *fsmpb.Op_SetPermits:
		return k.SetPermits
	case *fsmpb.Op_SetValue:
		return k.SetValue
	case *fsmpb.Op_Transfer:
		return k.Transfer
	case *fsmpb.Op_Force:
		return k.Force
	case *fsmpb.Op_RequestRevoke:
		return k.RequestRevoke
	case *fsmpb.Op_Started:
		return k.Started
	case *fsmpb.Op_EndGrace:
		return k.EndGrace
	case *fsmpb.Op_JobDone:
		return k.JobDone
	case *fsmpb.Op_JobForget:
		return k.JobForget
	case *fsmpb.Op_PassTime:
		return k.PassTime
	}
	return nil
}

// validateLockOp is the part of Validate for operations on a lock, an election or a job.
func validateLockOp(op *fsmpb.Op) string {
	m := opBody(op)
	if x, ok := m.(opWithKind); ok && x.GetKind() < 0 {
		return "negative kind"
	}
	if x, ok := m.(opWithName); ok {
		if reason := validateSize("name", len(x.GetName()), 1, MaxName); reason != "" {
			return reason
		}
	}
	switch k := op.Kind.(type) {
	case *fsmpb.Op_SetPermits:
		return validatePermits(k.SetPermits.Permits)
	case *fsmpb.Op_SetValue:
		return validateSize("value", len(k.SetValue.Value), 0, MaxLockValue)
	case *fsmpb.Op_Transfer:
		return validateSize("node", len(k.Transfer.Node), 1, MaxNode)
	case *fsmpb.Op_JobDone:
		if k.JobDone.Keep < 0 || k.JobDone.At < 0 {
			return "negative keep or time"
		}
		return validateSize("result", len(k.JobDone.Result), 0, MaxJobResult)
	case *fsmpb.Op_EndGrace:
		return validateDuration("time left", k.EndGrace.Left, MaxGrace)
	case *fsmpb.Op_PassTime:
		return validatePositive("time", k.PassTime.Time, MaxPass)
	}
	return ""
}

// validateLock returns the reason why a Lock is malformed, or "" if it is well formed.
func validateLock(k *fsmpb.Lock) string {
	if len(k.Names) > MaxNames {
		return fmt.Sprintf("%d further names, not up to %d", len(k.Names), MaxNames)
	}
	if k.Kind < 0 || k.Mode < 0 || !ValidLockMode(k.Kind, k.Mode, 1+len(k.Names)) {
		return "kind, mode and number of names do not combine"
	}
	if reason := validateNames(k); reason != "" {
		return reason
	}
	if k.Mode == fsmpb.Lock_PERMIT {
		if reason := validatePermits(k.Permits); reason != "" {
			return reason
		}
	} else if k.Permits != 0 {
		return "permits of what is no semaphore"
	}
	return cmp.Or(validateSize("value", len(k.Value), 0, MaxLockValue), validateDuration("max hold", k.MaxHold, MaxHold),
		validateDuration("grace", k.Grace, MaxGrace))
}

func validateNames(k *fsmpb.Lock) string {
	if len(k.Names) == 0 {
		return validateSize("name", len(k.Name), 1, MaxName)
	}
	seen := make(map[string]bool, len(k.Names))
	for name := range LockNames(k) {
		if reason := validateSize("name", len(name), 1, MaxName); reason != "" {
			return reason
		}
		if seen[string(name)] {
			return "the same name twice"
		}
		seen[string(name)] = true
	}
	return ""
}

func validatePermits(n uint32) string {
	if n == 0 || n > MaxPermits {
		return fmt.Sprintf("%d permits, not 1 to %d", n, MaxPermits)
	}
	return ""
}

// validateDuration checks a duration that may be zero.
func validateDuration(what string, ns int64, limit time.Duration) string {
	if ns < 0 || ns > int64(limit) {
		return fmt.Sprintf("%s of %v, not 0 to %v", what, time.Duration(ns), limit)
	}
	return ""
}

// ValidLockMode reports whether a kind of lock supports that mode and that number of names.
func ValidLockMode(kind fsmpb.Lock_Kind, mode fsmpb.Lock_Mode, names int) bool {
	exclusive, single := mode == fsmpb.Lock_EXCLUSIVE, names == 1
	if kind == fsmpb.Lock_LOCK {
		return exclusive || single
	}
	return exclusive && single
}

// LockNames yields all names that a Lock asks for.
func LockNames(k *fsmpb.Lock) func(yield func([]byte) bool) {
	return func(yield func([]byte) bool) {
		if !yield(k.Name) {
			return
		}
		for _, name := range k.Names {
			if !yield(name) {
				return
			}
		}
	}
}
