package verify

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A sample is the hash of a replica at a log index.
type sample struct {
	replicaID
	index, hash uint64
}

// A verdict is the result of comparisons.
type verdict struct {
	compared  []replicaID
	good      []replicaID // equal to a majority of their shard
	different []difference
}

func (v verdict) differs(id replicaID) bool {
	return slices.ContainsFunc(v.different, func(d difference) bool { return d.replicaID == id })
}

// judge compares the samples of a shard with the given number of replicas. Only samples of the same index
// say anything about each other.
func judge(samples []sample, replicas int) (v verdict) {
	type state struct{ index, hash uint64 }
	atIndex, inState, hasMajority := map[uint64]int{}, map[state]int{}, map[uint64]bool{}
	for _, s := range samples {
		atIndex[s.index]++
		inState[state{s.index, s.hash}]++
		if inState[state{s.index, s.hash}] > replicas/2 {
			hasMajority[s.index] = true
		}
	}
	for _, s := range samples {
		if atIndex[s.index] == 1 {
			continue
		}
		v.compared = append(v.compared, s.replicaID)
		switch equal := inState[state{s.index, s.hash}]; {
		case equal > replicas/2:
			v.good = append(v.good, s.replicaID)
		case equal < atIndex[s.index]:
			v.different = append(v.different, difference{s.replicaID, !hasMajority[s.index]})
		}
	}
	return v
}

// rejudge is judge for samples that differ. It takes account of the replicas that were outvoted earlier.
// Such a replica may have been copied since, so a majority that includes it does not show which copy is
// right. It stays outvoted, and a replica that differs only from it is not in doubt.
func rejudge(samples []sample, replicas int, earlier record) verdict {
	all := judge(samples, replicas)
	revised := verdict{compared: all.compared}
	if slices.ContainsFunc(all.good, earlier.outvoted) {
		for _, id := range all.compared {
			revised.different = append(revised.different, difference{id, !earlier.outvoted(id)})
		}
		return revised
	}
	trusted := slices.DeleteFunc(slices.Clone(samples), func(s sample) bool { return earlier.outvoted(s.replicaID) })
	amongTrusted := judge(trusted, replicas)
	revised.good = all.good
	for _, d := range all.different {
		if earlier.outvoted(d.replicaID) {
			revised.different = append(revised.different, difference{replicaID: d.replicaID})
		} else if amongTrusted.differs(d.replicaID) {
			revised.different = append(revised.different, d)
		}
	}
	return revised
}

// compare adds a shard to the check's verdict. A difference counts only if a second comparison confirms it.
func (c *check) compare(ctx context.Context, shard int) {
	first := c.compareOnce(ctx, shard)
	if len(first.compared) > 0 {
		c.report.ShardsCompared++
	}
	c.verdict.good = append(c.verdict.good, first.good...)
	if len(first.different) == 0 {
		return
	}
	second := c.compareOnce(ctx, shard)
	for _, d := range first.different {
		if second.differs(d.replicaID) {
			d.NoMajority = d.NoMajority && len(second.good) == 0
			c.verdict.different = append(c.verdict.different, d)
		} else {
			c.skip(d.replicaID, "a second comparison did not confirm a difference")
		}
	}
}

func (c *check) compareOnce(ctx context.Context, shard int) verdict {
	replicas := c.Routers[shard].Local.Replicas()
	if len(replicas) == 1 {
		return verdict{}
	}
	var ids []replicaID
	for _, r := range replicas {
		id := replicaID{shard, r.GetId(), r.GetNode()}
		if intact, asked := c.intact[id.Node]; intact {
			ids = append(ids, id)
		} else if !asked {
			c.skip(id, "the replica is newer than the check")
		}
	}
	const alone = "no other replica took part"
	if len(ids) < 2 {
		for _, id := range ids {
			c.skip(id, alone)
		}
		return verdict{}
	}
	samples := c.sample(ctx, shard, ids)
	v := judge(samples, len(replicas))
	for _, s := range samples {
		if !slices.Contains(v.compared, s.replicaID) {
			c.skip(s.replicaID, alone)
		}
	}
	if len(v.different) == 0 {
		return v
	}
	earlier, _ := readRecord(ctx, c.Records) // Without the record, the majority decides.
	return rejudge(samples, len(replicas), earlier)
}

// sample makes the replicas hash their states at one new entry.
func (c *check) sample(ctx context.Context, shard int, ids []replicaID) (samples []sample) {
	marker := "oarlock/verify/" + rand.Text()
	var jobs []*remoteJob
	for _, id := range ids {
		jobs = append(jobs, &remoteJob{node: id.Node, start: question{Step: stepHash, Job: marker, Shard: shard, Replica: id.Replica}})
	}
	end := c.start(ctx, jobs)
	defer end()
	if c.commitMarker(ctx, shard, marker) != nil {
		for _, id := range ids {
			c.skip(id, "the shard does not accept writes")
		}
		return nil
	}
	c.await(ctx, jobs)
	for i, j := range jobs {
		if j.Result.Err != "" {
			c.skip(ids[i], j.Result.Err)
		} else {
			samples = append(samples, sample{ids[i], j.Result.Index, j.Result.Hash})
		}
	}
	return samples
}

// commitMarker logs an empty operation that is guarded by a lock with the marker as its name. Every release
// knows the operation, and it changes no state.
func (c *check) commitMarker(ctx context.Context, shard int, marker string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Runtime.Allow(markerWait)/2)
	defer cancel()
	_, err := c.Routers[shard].Commit(ctx, "compare replicas", &fsmpb.Op{
		Guards: []*fsmpb.Guard{{Kind: fsmpb.Guard_LOCK, Name: []byte(marker), Token: 1}},
		Kind:   &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}},
	})
	return err
}
