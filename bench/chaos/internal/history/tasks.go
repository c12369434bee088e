package history

import "strings"

const taskPrefix = "task "

// TaskName is the Name of the holds that are runs of a key, and of the writes under them.
func TaskName(set, key string) string { return taskPrefix + key + " of " + set }

// IsTask reports whether a name is a result of TaskName.
func IsTask(name string) bool { return strings.HasPrefix(name, taskPrefix) }
