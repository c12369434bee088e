//go:build before0.6.0 && !before0.5.0

package workload

import "github.com/oarlock/oarlock/node/task"

func setNewOptions(*task.Options, placement) {}

func controlsOf(*task.Set[int]) []taskControl { return nil }
