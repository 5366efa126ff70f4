// Package harness builds the queend program and runs it as a child process for the suites
// that test it from outside. It imports no other package of this module.
//
// A suite calls [Run] from TestMain and gets a broker from [ForTest], or a cluster from
// [ClusterForTest]. The program is built at most once per test process. If QUEEND_BINARY holds the
// absolute path of a program, nothing is built; the Makefile uses this to share one build between
// all suites.
//
// When a suite is compiled with -race, the broker is too, and a race report in the broker's
// log fails the test that started it.
package harness

import (
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
)

// BinaryVariable is the environment variable that names a prebuilt broker.
const BinaryVariable = "QUEEND_BINARY"

// buildDir is the temporary directory of the broker that this process built, if any.
var buildDir string

// Run runs a suite and returns its exit code. tests is m.Run, or a function that calls it.
// If parallel is not 0, it replaces the default of -test.parallel: tests that mostly wait for
// a broker can run in greater numbers than there are cores.
func Run(parallel int, tests func() int) int {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if parallel > 0 && !given {
		if err := flag.Set("test.parallel", strconv.Itoa(parallel)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	code := tests()
	if err := os.RemoveAll(buildDir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// Binary returns the path of the broker, which it builds on the first call.
func Binary() (string, error) { return binary() }

var binary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv(BinaryVariable); path != "" {
		return path, checkPrebuilt(path, raceEnabled())
	}
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	if buildDir, err = os.MkdirTemp("", "queend-test-"); err != nil {
		return "", err
	}
	path := filepath.Join(buildDir, "queend")
	return path, build(path, filepath.Join(root, "cmd", "queend"))
})

// build compiles the program in dir, with the race detector if this process has it. Without
// version control information it reports the version "dev", which the docs show.
func build(path, dir string, flags ...string) error {
	cmd := exec.Command("go", "build", "-pgo=off", "-buildvcs=false", "-race="+strconv.FormatBool(raceEnabled()), "-o", path)
	cmd.Args, cmd.Dir = append(cmd.Args, flags...), dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", dir, err, out)
	}
	return nil
}

// checkPrebuilt rejects a broker without the race detector if needRace is set, because the
// suite would then pass without checking the broker for races.
func checkPrebuilt(path string, needRace bool) error {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%s: %w", BinaryVariable, err)
	}
	if needRace && !hasRaceDetector(info) {
		return fmt.Errorf("%s: the tests run with -race, but %s was built without it", BinaryVariable, path)
	}
	return nil
}

func raceEnabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && hasRaceDetector(info)
}

func hasRaceDetector(info *debug.BuildInfo) bool {
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// moduleRoot returns the closest directory with a go.mod, starting at the working directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
	return "", errors.Join(errors.New("the working directory is not in a Go module"), err)
}

// trackSources calls os.Stat on every Go file of the module. The suites do not import the
// broker, so the go command would otherwise reuse a cached result after the broker changed.
// It only records the files that are accessed while tests run, not those in TestMain.
var trackSources = sync.OnceValue(func() error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && !hasSources(d.Name()):
			return fs.SkipDir
		case filepath.Ext(path) == ".go":
			_, err = os.Stat(path)
		}
		return err
	})
})

// hasSources excludes directories that other programs may be changing during the walk.
func hasSources(dir string) bool {
	return dir[0] != '.' && dir != "queen-data" && dir != "queen-cluster" && dir != "testdata"
}
