package fsm

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A job is the record of a run-once job, without its result, which stays in the storage. It is
// created by the first grant and outlives the grants, to keep the attempt count and the completion.
type job struct {
	name         string
	attempt      uint64 // grants so far
	done         Token  // token minted at completion; zero if not completed
	token        Token  // of the grant that completed it
	keep         time.Duration
	at           int64         // nanoseconds of a wall clock
	passedAtDone time.Duration // state.passed at completion
	deleted      bool
}

func (j *job) isGone() bool { return j.deleted }

// addAttempt counts a grant of a job and returns its number.
func (ab *applyBatch) addAttempt(name string) uint64 {
	j := ab.state.jobs[name]
	if j == nil {
		j = &job{name: name}
		ab.state.jobs[name] = j
	}
	j.attempt++
	ab.saveJob(j, nil)
	return j.attempt
}

// undoAttempt reverses addAttempt for a cancelled grant, whose operation was abandoned before
// anything ran.
func (ab *applyBatch) undoAttempt(name string) {
	j := ab.state.jobs[name]
	j.attempt--
	if j.attempt > 0 {
		ab.saveJob(j, nil)
		return
	}
	ab.deleteJob(j)
}

// jobDone records that the holder completed a job, ends the grant and answers all waiters. A repeat
// is recognised by its token.
func (ab *applyBatch) jobDone(x *fsmpb.JobDone) *fsmpb.Result {
	j := ab.state.jobs[string(x.Name)]
	c := ab.state.holder(fsmpb.Lock_JOB, x.Name, x.Token)
	completedByToken := j != nil && j.done != 0 && j.token == Token(x.Token)
	switch {
	case c == nil && completedByToken:
		return &fsmpb.Result{Status: fsmpb.Result_OK, Token: uint64(j.done)}
	case c == nil:
		return status(fsmpb.Result_NOT_HELD)
	}
	j.done, j.token, j.keep, j.at, j.passedAtDone = ab.nextToken(), c.token, time.Duration(x.Keep), x.At, ab.state.passed
	if j.keep > 0 {
		ab.state.retainedJobs.add(j)
	}
	ab.jobResults[j.name] = x.Result
	ab.saveJob(j, x.Result)
	l := c.locks[0]
	ab.emit(l.event(JobCompleted, c, 0))
	res := trimForCache(&fsmpb.Result{Status: fsmpb.Result_DONE, Job: j.message(x.Result)})
	for _, w := range l.waiters {
		ab.endClaimant(w, 0)
		ab.updateResult(w.session, w.seq, res)
		ab.emit(l.event(Answered, w, 0))
	}
	waits := map[*session]int{}
	for _, w := range l.waiters {
		waits[w.session]++
	}
	for _, w := range l.waiters {
		switch {
		case waits[w.session] < 8: // purge scans all of the session's claimants
			w.session.removeClaimant(w)
		case w.session.claimant(w.seq) != nil:
			// One purge removes all of the session's waiters. Removing them one by one would shift
			// the later ones each time.
			w.session.purge()
		}
	}
	l.waiters = nil
	ab.removeClaimant(c, Unlocked)
	return &fsmpb.Result{Status: fsmpb.Result_OK, Token: uint64(j.done)}
}

// jobForget removes the record of a job that nobody runs or waits for.
func (ab *applyBatch) jobForget(x *fsmpb.JobForget) *fsmpb.Result {
	j := ab.state.jobs[string(x.Name)]
	if j == nil || x.Done != 0 && j.done != Token(x.Done) {
		return status(fsmpb.Result_NOT_FOUND)
	}
	if l := ab.state.locks[lockKey{fsmpb.Lock_JOB, j.name}]; l != nil && len(l.holders)+len(l.waiters) > 0 {
		return status(fsmpb.Result_HELD)
	}
	ab.deleteJob(j)
	return status(fsmpb.Result_OK)
}

func (ab *applyBatch) deleteJob(j *job) {
	j.deleted = true
	delete(ab.state.jobs, j.name)
	delete(ab.jobResults, j.name)
	if j.keep > 0 {
		ab.state.retainedJobs.noteGone(1)
	}
	ab.delete(append(ab.gen.key(ab.key[:0], kindJob), j.name...))
}

// age returns a lower bound on the time since the job's completion.
func (j *job) age(passed time.Duration, t Timeline) time.Duration {
	return j.ageBeforeTimeline(passed) + t.sinceToken(j.done)
}

// completedResult returns the result for a request to run a completed job.
func (ab *applyBatch) completedResult(j *job) *fsmpb.Result {
	result, ok := ab.jobResults[j.name]
	if !ok {
		_, stored, err := getJob(ab.m.db, ab.gen, []byte(j.name))
		if err != nil {
			return ab.fail(err)
		}
		result, ab.jobResults[j.name] = stored, stored
	}
	return &fsmpb.Result{Status: fsmpb.Result_DONE, Job: j.message(result)}
}

// saveJob writes a job.
func (ab *applyBatch) saveJob(j *job, result []byte) {
	ab.val = appendJob(ab.val[:0], j, result)
	ab.set(append(ab.gen.key(ab.key[:0], kindJob), j.name...))
}

// prefetchJobs reads the results of the jobs that cmds ask for, for the same reason as prefetch. It
// omits jobs that are absent or not completed.
func (m *Machine) prefetchJobs(gen generationPrefix, cmds []*fsmpb.Entry) map[string][]byte {
	results := map[string][]byte{}
	for _, c := range cmds {
		for _, op := range c.GetBatch().GetOps() {
			k := op.GetLock()
			if k == nil || k.Kind != fsmpb.Lock_JOB {
				continue
			}
			if j := m.state.jobs[string(k.Name)]; j == nil || j.done == 0 {
				continue // a read would have to skip all old versions of a forgotten job
			}
			if j, result, err := getJob(m.db, gen, k.Name); err == nil && j.done != 0 {
				results[j.name] = result
			}
		}
	}
	return results
}

func getJob(r pebble.Reader, gen generationPrefix, name []byte) (*job, []byte, error) {
	if len(name) == 0 || len(name) > MaxName {
		return nil, nil, ErrNotFound
	}
	v, closer, err := r.Get(append(gen.key(nil, kindJob), name...))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil, ErrNotFound
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read job: %w", err)
	}
	j, result, err := decodeJob(name, v)
	return j, result, errors.Join(err, closer.Close())
}

func (j *job) message(result []byte) *fsmpb.Job {
	return &fsmpb.Job{Name: []byte(j.name), Attempt: j.attempt, Done: uint64(j.done), Token: uint64(j.token), Result: result,
		Keep: int64(j.keep), At: j.at}
}
