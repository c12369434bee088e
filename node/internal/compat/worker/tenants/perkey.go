//go:build !release0.5.0

package tenants

import "github.com/oarlock/oarlock/node/task"

func optionsOf(name string) task.Options { return task.Options{PerKey: name == PerKey} }
