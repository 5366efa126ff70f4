package build

import "runtime/debug"

// Version is set by the linker for releases.
var Version = "dev"

// Describe is the version with the revision it was built from.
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
