package admin

import "net/http"

// A route is one operation of the API, at PREFIX/v1/name. Routes, parameters and JSON fields may be
// added, but never removed or changed.
type route struct {
	method, name string
	permission   Permission
	params       string // the query parameters that the route accepts, separated by spaces
	hasBody      bool
	serve        func(*call) (any, error)
}

// Parameters that several routes share.
const (
	whereParams = "shard shard_key "
	pageParams  = whereParams + "prefix cursor limit "
	listParams  = pageParams + "values "

	loopKeysParams = "name search all cursor limit "
)

func routes() []route {
	const get, put, post, del = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete
	return []route{
		{get, "status", PermStatus, "", false, answer((*call).status)},
		{get, "members", PermStatus, "", false, items((*call).members)},
		{get, "shards", PermStatus, "", false, items((*call).shards)},
		{get, "plan", PermStatus, "", false, items((*call).plan)},
		{get, "events", PermStatus, "", false, items((*call).events)},
		{get, "startup", PermStatus, "", false, answer((*call).startup)},
		{get, "readiness", PermStatus, "", false, answer((*call).disclosedReadiness)},

		{get, "locks", PermRead, listParams + "waiting", false, answer((*call).locks)},
		{get, "lock-summary", PermRead, "", false, answer((*call).summarizeLocks)},
		{get, "election", PermRead, whereParams + "name", false, answer((*call).election)},
		{get, "jobs", PermRead, listParams + "state", false, answer((*call).jobs)},
		{get, "held-jobs", PermRead, "", false, items((*call).heldJobs)},
		{get, "schedules", PermRead, "", false, answer((*call).schedules)},
		{get, "schedule-runs", PermRead, "name", false, items((*call).scheduleRuns)},
		{get, "services", PermRead, "", false, items((*call).services)},
		{get, "unhealthy-instances", PermRead, "", false, answer((*call).unhealthyInstances)},
		{get, "task-sets", PermRead, "", false, items((*call).taskSets)},
		{get, "tasks", PermRead, pageParams + "set failing", false, answer((*call).tasks)},
		{get, "loops", PermRead, "", false, items((*call).loops)},
		{get, "loop", PermRead, "name", false, answer((*call).loop)},
		{get, "loop-history", PermRead, "name", false, items((*call).loopHistory)},
		{get, "loop-keys", PermRead, loopKeysParams, false, answer((*call).loopKeys)},
		{get, "loop-key-result", PermRead, "name key through", false, answer((*call).loopKeyResult)},
		{get, "why", PermRead, "key set pool", false, answer((*call).why)},
		{get, "pools", PermRead, "", false, answer((*call).pools)},
		{get, "partitions", PermRead, "pool key", false, answer((*call).partitions)},
		{get, "entity-kinds", PermRead, "", false, items((*call).entityKinds)},
		{get, "entity", PermRead, "kind key", false, answer((*call).entity)},
		{get, "entity-messages", PermRead, "kind key", false, answer((*call).entityMessages)},
		{get, "records", PermRead, listParams, false, answer((*call).records)},
		{get, "find-records", PermRead, "key", false, answer((*call).findRecords)},
		{get, "record", PermRead, whereParams + "key", false, answer((*call).getRecord)},
		{get, "watch", PermRead, whereParams + "prefix from initial progress", false, done((*call).watch)},

		{put, "record", PermWrite, whereParams + "key ttl if_revision", true, answer((*call).putRecord)},
		{del, "record", PermWrite, whereParams + "key", false, answer((*call).deleteRecord)},

		{post, "force-release", PermOperate, whereParams + "name token", false, done((*call).forceRelease)},
		{post, "request-revoke", PermOperate, whereParams + "name", false, done((*call).requestRevoke)},
		{post, "forget-job", PermOperate, whereParams + "name", false, done((*call).forgetJob)},
		{post, "complete-job", PermOperate, whereParams + "name keep", true, done((*call).completeJob)},
		{post, "resume-jobs", PermOperate, "", false, done((*call).resumeJobs)},
		{post, "complete-schedule", PermOperate, "name through", false, done((*call).completeSchedule)},
		{post, "pause-schedule", PermOperate, "name", false, done((*call).pauseSchedule)},
		{post, "resume-schedule", PermOperate, "name", false, done((*call).resumeSchedule)},
		{post, "trigger-schedule", PermOperate, "name", false, done((*call).triggerSchedule)},
		{post, "delete-schedule", PermOperate, "name", false, done((*call).deleteSchedule)},
		{put, "task", PermOperate, "set key", true, done((*call).putTask)},
		{del, "task", PermOperate, "set key", false, done((*call).deleteTask)},
		{post, "pause-task", PermOperate, "set key", false, done((*call).pauseTask)},
		{post, "resume-task", PermOperate, "set key", false, done((*call).resumeTask)},
		{post, "restart-task", PermOperate, "set key", false, done((*call).restartTask)},
		{post, "pause-loop", PermOperate, "name", false, done((*call).pauseLoop)},
		{post, "resume-loop", PermOperate, "name", false, done((*call).resumeLoop)},
		{post, "trigger-loop", PermOperate, "name", false, done((*call).triggerLoop)},
		{post, "skip-loop-rounds", PermOperate, "name through", false, done((*call).skipLoopRounds)},
		{post, "finish-loop-rounds", PermOperate, "name through", false, done((*call).finishLoopRounds)},
		{post, "retry-loop-key", PermOperate, "name key key_id", true, done((*call).retryLoopKey)},
		{post, "redo-loop-keys", PermOperate, "name key key_id round", true, done((*call).redoLoopKeys)},
		{post, "drop-loop-debts", PermOperate, "name key key_id through", true, done((*call).dropLoopDebts)},
		{post, "drop-all-loop-debts", PermOperate, "name through " + spareWaitingParam, false, done((*call).dropAllLoopDebts)},
		{post, "delete-loop", PermOperate, "name", false, done((*call).deleteLoop)},
		{post, "discard-message", PermOperate, "kind key id", false, done((*call).discardMessage)},
		{post, "discard-messages", PermOperate, "kind key to_kind to_key", false, answer((*call).discardMessages)},
		{post, "drain", PermOperate, "node wait", false, answer((*call).drain)},
		{post, "undrain", PermOperate, "node", false, done((*call).undrain)},
		{post, "remove", PermOperate, "node force", false, done((*call).remove)},
		{post, "set-replicas", PermOperate, "replicas", false, done((*call).setReplicas)},
		{post, "finish-upgrade", PermOperate, "", false, done((*call).finishUpgrade)},

		{post, verifyRoute, PermOperate, "", false, done((*call).verify)},
		{post, planRecoveryRoute, PermOperate, "allow_empty backup", false, answer((*call).planRecovery)},
		{post, recoverRoute, PermOperate, "confirmation allow_empty backup", false, done((*call).recoverShards)},
		{post, "backup", PermBackup, "stale", false, done((*call).backup)},
		{post, "confirm-backup", PermBackup, "cluster time", false, done((*call).confirmBackup)},
	}
}

// answer adapts a function whose result is the answer.
func answer[T any](f func(*call) (T, error)) func(*call) (any, error) {
	return func(c *call) (any, error) { return f(c) }
}

// items adapts a function that returns a complete list. The list is wrapped in an object, so that
// fields can be added later.
func items[T any](f func(*call) ([]T, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		list, err := f(c)
		return Page[T]{Items: append([]T{}, list...)}, err
	}
}

// done adapts a function without a result.
func done(f func(*call) error) func(*call) (any, error) {
	return func(c *call) (any, error) { return struct{}{}, f(c) }
}
