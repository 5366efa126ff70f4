// Package build identifies the running binary.
package build

import "runtime/debug"

// Version is the name of the release. Package main sets it before anything else runs.
var Version = "dev"

// Describe returns Version with the VCS revision, if known, and the Go version.
func Describe() string {
	text := Version
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return text
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			text += " (" + s.Value[:12] + ")"
		}
	}
	return text + " " + info.GoVersion
}
