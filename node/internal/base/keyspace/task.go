package keyspace

import "strings"

// Package task has these records and locks:
//
//	oarlock/tasks/SET       the set's placement, and the election of the node that chooses it
//	oarlock/task/SET/KEY    a task's value, in the shard of KEY
//	oarlock/task/SET/       in each shard, an empty record that is written with every change
//	oarlock/taskgate/SET    in each shard, the placement that may run tasks, and the lock on it

const (
	// TaskSets is the prefix of the sets' placements, and the key that selects their shard.
	TaskSets = Prefix + "tasks/"
	// TaskGates is the prefix of the records and locks that keep two placements apart.
	TaskGates = Prefix + "taskgate/"

	tasks = Prefix + "task/"
)

// Tasks returns the prefix of a set's tasks. The name of a set has no slash.
func Tasks(set string) string { return tasks + set + "/" }

// taskKey returns the task's key, given a record's name from the set onward.
func taskKey(name string) string {
	_, key, _ := strings.Cut(name, "/")
	return key
}

// taskRule returns the rule for a record's name from the set onward.
func taskRule(name string) rule {
	if taskKey(name) == "" {
		return rule{local: true}
	}
	return rule{shardKey: taskKey, isData: func(string, bool) bool { return true }}
}
