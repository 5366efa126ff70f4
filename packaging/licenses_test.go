package packaging

import (
	"debug/buildinfo"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

// checkLicenses checks that the texts are those of exactly the modules that the linker recorded.
func checkLicenses(t *testing.T, texts string, info *buildinfo.BuildInfo) {
	t.Helper()
	got, want := map[string]bool{}, map[string]bool{"Go " + info.GoVersion: true}
	for _, heading := range regexp.MustCompile(`(?m)^======== (.+): .+ ========$`).FindAllStringSubmatch(texts, -1) {
		assert.Check(t, strings.Count(texts, heading[0]) == 1, "repeated: %s", heading[0])
		got[heading[1]] = true
	}
	for _, module := range info.Deps {
		want[module.Path+" "+module.Version] = true
	}
	assert.DeepEqual(t, got, want)
	assert.Assert(t, strings.Contains(texts, "Public Suffix List"), "the S3 client links the list, so it needs its notice")
}

// licensesOfSample runs third-party-licenses on a program that uses one package of a library
// with the given files, and another package only on Windows.
func licensesOfSample(t *testing.T, system string, files map[string]string) (string, error) {
	t.Helper()
	all := map[string]string{
		"go.mod":          "module sample\ngo 1.27\nrequire library v1.0.0\nreplace library => ./library\n",
		"main.go":         "package main\nimport _ \"library/used/deep\"\nfunc main() {}\n",
		"main_windows.go": "package main\nimport _ \"library/windows\"\n",

		"library/go.mod":            "module library\n",
		"library/used/deep/deep.go": "package deep\n",
		"library/windows/api.go":    "package windows\n",
	}
	maps.Copy(all, files)
	dir := t.TempDir()
	for name, text := range all {
		path := filepath.Join(dir, name)
		assert.NilError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		assert.NilError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	script, err := filepath.Abs("third-party-licenses")
	assert.NilError(t, err)
	cmd := exec.Command(script, ".")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOOS="+system)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestTheLicensesAreThoseOfTheLinkedPackages(t *testing.T) {
	files := map[string]string{
		"library/LICENSE":         "the main terms",
		"library/LICENSE.other":   "the second terms",
		"library/NOTICE":          "the attribution",
		"library/used/COPYING":    "the terms of borrowed code",
		"library/windows/LICENSE": "the terms for Windows",
	}
	for _, system := range []string{"linux", "windows"} {
		texts, err := licensesOfSample(t, system, files)
		assert.NilError(t, err, texts)
		assert.Check(t, cmp.Contains(texts, "The Go Authors"))
		for name, text := range files {
			linked := system == "windows" || name != "library/windows/LICENSE"
			assert.Check(t, strings.Contains(texts, text) == linked, "%s on %s", name, system)
		}
	}
}

func TestAModuleWithoutALicenseIsRefused(t *testing.T) {
	for name, text := range map[string]string{
		"library/NOTICE":       "only an attribution",
		"library/LICENSE":      "",
		"library/license.go":   "package library\n",
		"library/used/LICENSE": "the terms of one directory",
	} {
		out, err := licensesOfSample(t, "linux", map[string]string{name: text})
		assert.Check(t, err != nil, name)
		assert.Check(t, strings.Contains(out, "library v1.0.0 has no licence file"), name)
	}
}

func TestTheRPMMarksTheLicenses(t *testing.T) {
	listed := run(t, ".", have(t, "rpm"), "--dbpath", t.TempDir(), "--query", "--licensefiles", "--package", filepath.Join(release(t), native+".rpm"))
	assert.Equal(t, listed, "/usr/share/licenses/queend/THIRD-PARTY.txt\n")
}
