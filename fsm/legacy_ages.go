package fsm

import (
	"math"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Before format 6, owners logged an age for each record, and a sum of passed time for the jobs. The
// timeline's ages are added to these values. The values therefore stop changing with the first mark,
// so that no period counts twice.
//
// The behaviour of this file is frozen. Replicas still apply these operations from old logs, and
// must reach the same state and results as the replicas of earlier releases.

// ageRecords records the age of records with a TTL, for the next owner. The age is capped at the
// TTL. A record may be rewritten with its value, so the work is bounded. To finish, repeat the
// operation or send one that names only the remaining records.
func (ab *applyBatch) ageRecords(refs []*fsmpb.RecordRef) *fsmpb.Result {
	if ab.state.timeline.hasBegun() {
		return status(fsmpb.Result_CONFLICT)
	}
	res := status(fsmpb.Result_OK)
	size := 0
	for i, ref := range refs {
		rec, err := ab.rowWithTTL(ref)
		if err != nil {
			return ab.fail(err)
		}
		if rec == nil || time.Duration(ref.Age) <= rec.Age || rec.Age == rec.TTL {
			continue
		}
		size += rec.size()
		if size > MaxDeletedBytes && size > rec.size() {
			res.More, res.Number = true, int64(i)
			break
		}
		aged := *rec
		aged.Age = min(time.Duration(ref.Age), rec.TTL)
		ab.rewrite(&aged)
	}
	return res
}

// passTime adds time that an owner measured, counting each interval once. The sum saturates.
func (ab *applyBatch) passTime(x *fsmpb.PassTime) *fsmpb.Result {
	if time.Duration(x.After) != ab.state.passed || ab.state.timeline.hasBegun() {
		return status(fsmpb.Result_CONFLICT)
	}
	ab.state.passed += min(time.Duration(x.Time), math.MaxInt64-ab.state.passed)
	ab.val = appendPassed(ab.val[:0], ab.state.passed)
	ab.set(ab.gen.key(ab.key[:0], kindPassed))
	return status(fsmpb.Result_OK)
}

// ageBeforeTimeline returns a lower bound on the part of passed that followed the job's completion.
// Passed time advances in steps, and the job may have completed at the end of a step.
func (j *job) ageBeforeTimeline(passed time.Duration) time.Duration {
	return max(passed-j.passedAtDone-maxPass, 0)
}
