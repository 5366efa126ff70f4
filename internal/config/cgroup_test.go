package config

import (
	"testing"
	"testing/fstest"

	"gotest.tools/v3/assert"
)

func cgroupFiles(groups, ofService, ofSlice string) fstest.MapFS {
	return fstest.MapFS{
		"proc/self/cgroup": {Data: []byte(groups)},
		"sys/fs/cgroup/system.slice/queend.service/memory.high": {Data: []byte(ofService + "\n")},
		"sys/fs/cgroup/system.slice/memory.high":                {Data: []byte(ofSlice + "\n")},
	}
}

func TestTheLeastMemoryHighOfACgroupAndItsAncestorsCounts(t *testing.T) {
	const service = "0::/system.slice/queend.service\n"
	f := func(root fstest.MapFS, want int64) {
		t.Helper()
		got, err := cgroupHigh(root)
		assert.NilError(t, err)
		assert.Equal(t, got, want)
	}
	f(cgroupFiles(service, "max", "max"), 0)
	f(cgroupFiles(service, "4096", "max"), 4096)
	f(cgroupFiles(service, "8192", "4096"), 4096)
	f(cgroupFiles("1:name=systemd:/other\n"+service, "4096", "8192"), 4096)
	f(cgroupFiles("10:memory:/system.slice/queend.service\n", "4096", "4096"), 0)
	f(fstest.MapFS{"proc/self/cgroup": {Data: []byte("0::/\n")}, "sys/fs/cgroup/memory.high": {Data: []byte("9\n")}}, 9)
	f(fstest.MapFS{}, 0)

	_, err := cgroupHigh(cgroupFiles(service, "many", "max"))
	assert.ErrorContains(t, err, "queend.service/memory.high")
}

func FuzzCgroupHigh(f *testing.F) {
	f.Add("0::/system.slice/queend.service\n", "4096")
	f.Add("0::../..", "max")
	f.Fuzz(func(t *testing.T, groups, high string) {
		limit, err := cgroupHigh(cgroupFiles(groups, high, "4096"))
		assert.Assert(t, err != nil || limit <= 4096, limit)
	})
}
