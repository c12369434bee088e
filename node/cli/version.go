package cli

import (
	"cmp"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
)

// versionInfo describes this binary.
type versionInfo struct {
	Version      string `json:"version"`
	Go           string `json:"go"`
	Platform     string `json:"platform"`
	MinFormat    int    `json:"min_format"`
	MaxFormat    int    `json:"max_format"`
	BackupFormat int    `json:"backup_format"`
	ExportFormat int    `json:"export_format"`
}

func (a *app) versionCommand() *cobra.Command {
	return a.local(&cobra.Command{
		Use:   "version",
		Short: "Show the version of oarlock, and the formats that it supports",
		Long: `Show the version of oarlock in this program, and the formats that it supports.
The status command shows a cluster's format, and members shows that of each node.`,
	}, func(r *run) error {
		v := versionInfo{
			Version: moduleVersion(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
			MinFormat: base.MinFormat, MaxFormat: fsm.Version, BackupFormat: backup.Version, ExportFormat: exportVersion,
		}
		return r.result(v, func() {
			r.out.line("oarlock %v, built with %v for %v", v.Version, v.Go, v.Platform)
			r.out.line("Cluster formats:  %v to %v", v.MinFormat, v.MaxFormat)
			r.out.line("Backup format:    %v", v.BackupFormat)
			r.out.line("Export format:    %v", v.ExportFormat)
		})
	})
}

// addVersionFlag makes --version run the version command. Cobra's own flag would take -v too.
func (a *app) addVersionFlag(root *cobra.Command) {
	asked, otherwise := root.Flags().Bool("version", false, "run the version command"), root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *asked {
			return a.versionCommand().RunE(cmd, args)
		}
		return otherwise(cmd, args)
	}
}

// moduleVersion returns the version of this module, also if it is a dependency of the program.
func moduleVersion() string {
	const unknown = "(devel)"
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return unknown
	}
	for _, m := range append(info.Deps, &info.Main) {
		if strings.HasPrefix(reflect.TypeFor[app]().PkgPath(), m.Path+"/") {
			return cmp.Or(cmp.Or(m.Replace, m).Version, unknown)
		}
	}
	return unknown
}
