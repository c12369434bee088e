package store

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// etcd's default limits.
const (
	maxRequestOps   = 128
	MaxRequestBytes = 3 << 19
)

// ValidateRange rejects a request that etcd rejects whatever it stores.
func ValidateRange(r *pb.RangeRequest) error {
	switch {
	case len(r.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case pb.RangeRequest_SortOrder_name[int32(r.SortOrder)] == "", pb.RangeRequest_SortTarget_name[int32(r.SortTarget)] == "":
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return nil
}

// ValidateTxn rejects a request that etcd rejects whatever it stores.
func ValidateTxn(t *pb.TxnRequest) error {
	if err := validateLevel(t, maxRequestOps); err != nil {
		return err
	}
	if _, ok := writesOfTxn(t); !ok {
		return rpctypes.ErrGRPCDuplicateKey
	}
	if proto.Size(t) > MaxRequestBytes {
		return rpctypes.ErrGRPCRequestTooLarge
	}
	return nil
}

// validateLevel checks one level of nesting. Deeper levels get the rest of the budget.
func validateLevel(t *pb.TxnRequest, budget int) error {
	budget -= max(len(t.Compare), len(t.Success), len(t.Failure))
	if budget < 0 {
		return rpctypes.ErrGRPCTooManyOps
	}
	var err error
	for _, c := range t.Compare {
		err = cmp.Or(err, requireKey(c.Key))
	}
	for _, op := range slices.Concat(t.Success, t.Failure) {
		err = cmp.Or(err, validateOp(op, budget))
	}
	return err
}

func validateOp(op *pb.RequestOp, budget int) error {
	switch op := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return ValidateRange(op.RequestRange)
	case *pb.RequestOp_RequestPut:
		return ValidatePut(op.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return requireKey(op.RequestDeleteRange.Key)
	case *pb.RequestOp_RequestTxn:
		return validateLevel(op.RequestTxn, budget)
	}
	return rpctypes.ErrGRPCKeyNotFound
}

func requireKey(key []byte) error {
	if len(key) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	return nil
}

// ValidatePut rejects a request that etcd rejects whatever it stores.
func ValidatePut(r *pb.PutRequest) error {
	switch {
	case len(r.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case r.IgnoreValue && len(r.Value) > 0:
		return rpctypes.ErrGRPCValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return rpctypes.ErrGRPCLeaseProvided
	case len(r.Key)+len(r.Value) > MaxRequestBytes:
		return rpctypes.ErrGRPCRequestTooLarge
	}
	return nil
}

// IsReadOnly reports whether no branch of a valid transaction writes.
func IsReadOnly(t *pb.TxnRequest) bool {
	w, _ := writesOfTxn(t)
	return len(w.puts)+len(w.deletions) == 0
}

// writes are the keys that some operations may put, and the spans that they may delete.
type writes struct {
	puts      []string
	deletions []Span
}

// writesOfTxn returns the writes of both branches, and false if a branch may change a key twice.
func writesOfTxn(t *pb.TxnRequest) (writes, bool) {
	then, thenOK := writesOfBranch(t.Success)
	otherwise, otherwiseOK := writesOfBranch(t.Failure)
	then.add(otherwise)
	return then, thenOK && otherwiseOK
}

// writesOfBranch finds the same duplicates as etcd, which overlooks deletions without an upper bound,
// and nested deletions after nested puts. A Plan rejects those if they really change a key twice.
func writesOfBranch(ops []*pb.RequestOp) (all writes, ok bool) {
	var nested, puts []writes
	for _, op := range ops {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			puts = append(puts, writes{puts: []string{string(op.RequestPut.Key)}})
		case *pb.RequestOp_RequestDeleteRange:
			span := Point(string(op.RequestDeleteRange.Key))
			span.To = cmp.Or(string(op.RequestDeleteRange.RangeEnd), span.To)
			all.deletions = append(all.deletions, span)
		case *pb.RequestOp_RequestTxn:
			w, ok := writesOfTxn(op.RequestTxn)
			if !ok {
				return all, false
			}
			nested = append(nested, w)
		}
	}
	for _, w := range append(nested, puts...) {
		if slices.ContainsFunc(w.puts, all.change) {
			return all, false
		}
		all.add(w)
	}
	return all, true
}

func (w *writes) add(other writes) {
	w.puts = append(w.puts, other.puts...)
	w.deletions = append(w.deletions, other.deletions...)
}

func (w *writes) change(key string) bool {
	return slices.Contains(w.puts, key) || slices.ContainsFunc(w.deletions, func(s Span) bool { return s.Contains(key) })
}
