package server

import (
	"runtime/debug"
	"testing"
)

func TestTheRecordedVersionIsUsedUnlessOneWasLinked(t *testing.T) {
	if got := IdentifyBuild("v1.2.3"); got != "v1.2.3" {
		t.Errorf("the linked version became %q", got)
	}
	const pseudo = "v0.0.0-20260102030405-0123456789ab+dirty"
	for recorded, want := range map[string]string{"": "dev", "(devel)": "dev", "v1.2.3": "v1.2.3", pseudo: pseudo} {
		if got := recordedVersion(&debug.BuildInfo{Main: debug.Module{Version: recorded}}); got != want {
			t.Errorf("%q: got %q, want %q", recorded, got, want)
		}
	}
}
