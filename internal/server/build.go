package server

import (
	"runtime"
	"runtime/debug"
	"strings"
)

// This file identifies the running binary.

// Version is the name of the release. Package main sets it before anything else runs.
var Version = unknown

const unknown = "dev"

// IdentifyBuild returns linked, the version that the linker was given. If that is empty, it
// returns the version that the go command recorded from version control, or "dev".
func IdentifyBuild(linked string) string {
	if linked != "" {
		return linked
	}
	return recordedVersion(recorded())
}

// DescribeBuild returns Version with the VCS revision, if known, and the Go version.
func DescribeBuild() string {
	text := Version
	if commit := revision(recorded()); !strings.Contains(text, commit) {
		text += " (" + commit + ")"
	}
	return text + " " + runtime.Version()
}

// recorded returns the build information of this binary, which may be empty.
func recorded() *debug.BuildInfo {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info
	}
	return &debug.BuildInfo{}
}

// recordedVersion returns the tag or the pseudo-version of the commit. The go command adds
// "+dirty" if files were changed, and records "(devel)" outside a clone.
func recordedVersion(info *debug.BuildInfo) string {
	if version := info.Main.Version; version != "" && version != "(devel)" {
		return version
	}
	return unknown
}

// revision returns the abbreviated commit hash, or "" if it is not known.
func revision(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return s.Value[:12]
		}
	}
	return ""
}
