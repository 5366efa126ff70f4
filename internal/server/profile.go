package server

import (
	"fmt"

	"github.com/pkg/profile"
)

// profiles are the modes of -profile.
var profiles = map[string]func(*profile.Profile){
	"cpu": profile.CPUProfile, "mem": profile.MemProfile, "mutex": profile.MutexProfile,
	"block": profile.BlockProfile, "trace": profile.TraceProfile,
}

// StartProfile starts a profile that stop writes to the directory dir+"-profile". The
// library's signal handler is turned off, because it would end the process before the
// log is closed.
func StartProfile(mode, dir string) (stop func(), err error) {
	if mode == "" {
		return func() {}, nil
	}
	option, ok := profiles[mode]
	if !ok {
		return nil, fmt.Errorf("%q is not cpu, mem, mutex, block or trace", mode)
	}
	return profile.Start(option, profile.ProfilePath(dir+"-profile"), profile.NoShutdownHook, profile.Quiet).Stop, nil
}
