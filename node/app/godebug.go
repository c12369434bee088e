package app

import (
	"os"
	"runtime/debug"
	"strings"
)

const (
	// labelsSetting makes Go print each goroutine's labels in stack traces.
	labelsSetting = "tracebacklabels"
	// olderModuleSetting is the other setting whose default has changed in Go 1.27. That Go builds a module for
	// Go 1.26 with both settings at 0, although nobody has chosen them. The build information looks the same if
	// go.mod has chosen them, and lacks the module's Go version.
	olderModuleSetting = "x509sslcertoverrideplatform"
)

// enableTracebackLabels makes Go print labels, unless the operator or the program has turned that off.
func enableTracebackLabels() (enabled bool, _ error) {
	environment := os.Getenv("GODEBUG")
	if !allowsTracebackLabels(environment, builtSettings()) {
		return false, nil
	}
	if settingOf(environment, labelsSetting) != "" {
		return true, nil
	}
	err := os.Setenv("GODEBUG", strings.TrimPrefix(environment+","+labelsSetting+"=1", ","))
	return err == nil, err
}

// allowsTracebackLabels judges the settings of GODEBUG, and then those of the build.
func allowsTracebackLabels(environment, built string) bool {
	if value := settingOf(environment, labelsSetting); value != "" {
		return value == "1"
	}
	return settingOf(built, labelsSetting) != "0" || settingOf(built, olderModuleSetting) == "0"
}

// builtSettings returns the settings from go.mod and from the go:debug directives of package main.
func builtSettings() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "DefaultGODEBUG" {
			return s.Value
		}
	}
	return ""
}

// settingOf returns the last value of a name in a list such as "a=1,b=2", or "" if there is none.
func settingOf(settings, name string) (value string) {
	for setting := range strings.SplitSeq(settings, ",") {
		if rest, ok := strings.CutPrefix(setting, name+"="); ok {
			value = rest
		}
	}
	return value
}
