package shard

import (
	"context"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// RaiseFormat raises the shard's format with one fenced entry. From then on, older binaries refuse to
// open the shard.
func (o *Ownership) RaiseFormat(ctx context.Context, to uint32) error {
	from := o.Machine().Version()
	if _, err := o.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Raise{Raise: &fsmpb.Raise{Version: to}}}); err != nil {
		return err
	}
	o.rt.Log.Info("raised format version", "shard", o.local.ID, "from", from, "to", to)
	return nil
}
