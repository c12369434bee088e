package fsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A Job is the record of a run-once job.
type Job struct {
	Name    string
	Attempt uint64        // grants so far
	Done    Token         // increases with each completion; zero if not completed
	Token   Token         // of the grant that completed it
	Result  []byte        // as recorded at completion
	Keep    time.Duration // retention requested at completion; zero means no limit
	At      time.Time     // completion time by the proposer's clock; for display only
}

// A JobState is a job's record together with its current holder and number of waiters.
type JobState struct {
	Job
	Holder  Claimant // zero if the job is not running
	Waiters int
}

// A KeptJob is a completed job whose record has a limited retention.
type KeptJob struct {
	Name string
	Done Token
	Keep time.Duration
	// Age is a lower bound on the time since completion. It excludes time without an owner, and time
	// that no owner has logged.
	Age time.Duration
}

// Job returns the record of a job, which the caller owns. It reads the storage without waiting for
// Apply and sees only whole entries. It can return ErrNotFound, errClosed, ErrCorrupt or a storage
// error.
func (m *Machine) Job(name []byte) (Job, error) {
	gen, err := m.keyspace.enter()
	if err != nil {
		return Job{}, err
	}
	defer m.keyspace.leave()
	j, result, err := getJob(m.db, gen, name)
	if err != nil {
		return Job{}, err
	}
	return j.view(result), nil
}

// Jobs returns the jobs, completed or not, whose names begin with prefix and are greater than
// after, sorted by name and from one consistent view. It stops after limit jobs or once their
// results reach size bytes; zero or less disables either bound. more reports whether jobs remain.
//
// Jobs blocks Apply while it runs. It can return errClosed, ErrCorrupt or a storage error.
func (m *Machine) Jobs(prefix, after []byte, limit, size int) (jobs []JobState, more bool, err error) {
	gen, err := m.keyspace.enter()
	if err != nil {
		return nil, false, err
	}
	defer m.keyspace.leave()
	m.mu.RLock()
	defer m.mu.RUnlock()
	low := append(gen.key(nil, kindJob), prefix...)
	high := Successor(low)
	if string(after) >= string(prefix) && len(after) > 0 {
		low = append(append(gen.key(nil, kindJob), after...), 0)
	}
	sum := 0
	err = eachBetween(m.db, low, high, func(suffix, value []byte) error {
		more = limit > 0 && len(jobs) == limit || size > 0 && sum >= size
		if more {
			return errStopScan
		}
		j, result, err := decodeJob(suffix[1:], value)
		jobs, sum = append(jobs, m.state.jobState(j, result)), sum+len(result)
		return err
	})
	if err != nil {
		return nil, false, err
	}
	return jobs, more, nil
}

func (st *state) jobState(j *job, result []byte) JobState {
	x := JobState{Job: j.view(result)}
	if l := st.locks[lockKey{fsmpb.Lock_JOB, j.name}]; l != nil {
		if len(l.holders) > 0 {
			x.Holder = l.holders[0].view()
		}
		x.Waiters = len(l.waiters)
	}
	return x
}

// KeptJobs returns up to limit completed jobs that have a Keep and whose Done is greater than
// after, in order of completion. It scans no other jobs. There may be millions and the call blocks
// Apply, so read them in pages.
func (m *Machine) KeptJobs(after Token, limit int) []KeptJob {
	m.mu.RLock()
	defer m.mu.RUnlock()
	list := m.state.retainedJobs.list
	i, _ := slices.BinarySearchFunc(list, after+1, func(j *job, t Token) int { return cmp.Compare(j.done, t) })
	var kept []KeptJob
	for _, j := range list[i:] {
		if len(kept) == limit {
			break
		}
		if !j.isGone() {
			kept = append(kept, m.state.keptView(j))
		}
	}
	return kept
}

// KeptJob returns the named job if it is one of KeptJobs, and false otherwise.
func (m *Machine) KeptJob(name []byte) (KeptJob, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	j := m.state.jobs[string(name)]
	if j == nil || j.keep == 0 {
		return KeptJob{}, false
	}
	return m.state.keptView(j), true
}

func (st *state) keptView(j *job) KeptJob {
	return KeptJob{Name: j.name, Done: j.done, Keep: j.keep, Age: j.age(st.passed, st.timeline)}
}

func (j *job) view(result []byte) Job {
	v := Job{Name: j.name, Attempt: j.attempt, Done: j.done, Token: j.token, Result: result, Keep: j.keep}
	if j.done != 0 {
		v.At = time.Unix(0, j.at)
	}
	return v
}
