package app

import (
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// pausedTasks is the value of --pause-tasks. A task that crashes its process takes the quorum before an
// operator can store a pause, so these pauses exist only in the process.
type pausedTasks []pausedTask

type pausedTask struct{ set, key string }

// Type implements pflag.Value.
func (*pausedTasks) Type() string { return "list" }

func (*pausedTasks) String() string { return "" }

// Set implements pflag.Value. The name of a set has no slash, but a key may.
func (p *pausedTasks) Set(text string) error {
	for _, element := range settings.SplitList(text) {
		set, key, _ := strings.Cut(element, "/")
		if set == "" || key == "" {
			return fmt.Errorf("%q is not SET/KEY: separate tasks by commas, and quote a task that has a comma", element)
		}
		*p = append(*p, pausedTask{set, key})
	}
	return nil
}

// apply must be called before any set runs.
func (p pausedTasks) apply(n *node.Node) {
	for _, task := range p {
		bridge.TasksOf(n).Pause(task.set, task.key)
		n.Logger().Warn("--pause-tasks keeps this process from running a task", "set", task.set, "key", task.key)
	}
}
