package logbridge

import (
	"os"
	"path/filepath"
)

// SettingsFiles returns the paths of the files in dir that override dragonboat's settings,
// including how it stores the log. dragonboat reads them from the working directory before any of
// our code runs, so the node can only warn about them. dir is usually ".". An unreadable directory
// yields no paths.
func SettingsFiles(dir string) []string {
	var found []string
	for _, name := range []string{"dragonboat-hard-settings.json", "dragonboat-soft-settings.json"} {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); err == nil {
			found = append(found, path)
		}
	}
	return found
}
