package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// CheckPlan validates a plan that was read from disk or received from a peer. Raft would panic on
// an invalid plan.
func CheckPlan(p *wire.Plan) error {
	switch {
	case p.GetId() == "" || p.GetCluster() == "":
		return fmt.Errorf("%w: plan %q of cluster %q", base.ErrInvalid, p.GetId(), p.GetCluster())
	case p.GetShards() < 1 || p.GetShards() > base.MaxShards || len(p.GetSets()) != int(p.GetShards())+1:
		return fmt.Errorf("%w: plan of %d shards has %d replica sets", base.ErrInvalid, p.GetShards(), len(p.GetSets()))
	}
	for s, set := range p.GetSets() {
		seen := map[any]bool{}
		for _, r := range set.GetReplicas() {
			duplicate := seen[r.GetId()] || seen[r.GetNode()]
			if r.GetId() == 0 || duplicate || !slices.Contains(p.GetNodes(), r.GetNode()) {
				return fmt.Errorf("%w: plan of shard %d: replica %d on node %q", base.ErrInvalid, s, r.GetId(), r.GetNode())
			}
			seen[r.GetId()], seen[r.GetNode()] = true, true
		}
		if len(seen) == 0 {
			return fmt.Errorf("%w: plan of shard %d: no replica", base.ErrInvalid, s)
		}
	}
	return nil
}

// ForgetPlan drops the pending bootstrap plan in a directory that is not in use.
func ForgetPlan(e *env.Env, dir string) error {
	path, err := resolve(e.FS, dir)
	if err != nil {
		return fmt.Errorf("forget plan: %w", err)
	}
	if _, err := e.FS.Stat(e.FS.PathJoin(path, IdentityFile)); errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("forget plan: %w: %w", base.ErrInvalid, err)
	} else if err != nil {
		return fmt.Errorf("forget plan: %w: %q is not a node's directory: %w", base.ErrInvalid, dir, err)
	}
	d, err := Open(e, dir, anyFormat)
	if err != nil {
		return fmt.Errorf("forget plan: %w", err)
	}
	return errors.Join(d.forgetPlan(), giveToOwner(e.FS, path, path), d.Close())
}

func (d *Dir) forgetPlan() error {
	switch {
	case d.state.Founded:
		return fmt.Errorf("forget plan: %w: %q belongs to cluster %s", base.ErrInvalid, d.dir, d.state.Plan.GetCluster())
	case d.state.Plan == nil:
		return fmt.Errorf("forget plan: %w: %q has no stored plan", base.ErrInvalid, d.dir)
	}
	d.state.Refused = append(d.state.Refused, d.state.Plan.GetId())
	d.state.Plan = nil
	return d.save()
}
