package packaging

import (
	"crypto/x509"
	"debug/buildinfo"
	"debug/elf"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"
)

// The default leaves out macOS and Windows, because each target takes a minute to compile with an
// empty build cache. To check one, run go test ./packaging -run Release -targets "linux/amd64 darwin/arm64".
var targets = flag.String("targets", "linux/amd64 linux/arm64", "the `systems` of the release under test")

// native is the name of the release files for this machine.
const native = "queend-linux-" + runtime.GOARCH

// releaseOnce builds the release that the tests share.
var releaseOnce = sync.OnceValues(func() (string, error) {
	dist := filepath.Join(built, "dist")
	out, err := exec.Command("make", "-C", "..", "release", "DIST="+dist, "VERSION="+version, "TARGETS="+*targets).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("make release: %w\n%s", err, out)
	}
	return dist, nil
})

// release returns the directory of the shared release.
func release(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("it builds the release tools, and the program for another machine")
	}
	dist, err := releaseOnce()
	assert.NilError(t, err)
	return dist
}

// run runs a command in dir and returns its standard output. It fails the test if the command fails.
func run(t *testing.T, dir string, command ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", command, err, out, &stderr)
	}
	return string(out)
}

func TestAReleaseIsWhole(t *testing.T) {
	dist := release(t)
	want := []string{"queend-0.5.0.tgz", "queend-0.5.0-py3-none-any.whl"}
	for target := range strings.FieldsSeq(*targets) {
		system, arch, _ := strings.Cut(target, "/")
		name := "queend-" + system + "-" + arch
		want = append(want, name+".cdx.json", checkArchive(t, dist, system, arch))
		checkBillOfMaterials(t, filepath.Join(dist, name+".cdx.json"))
		if system == "linux" {
			want = append(want, name, name+".THIRD-PARTY.txt", name+".deb", name+".rpm")
			checkStatic(t, filepath.Join(dist, name), arch)
		}
	}
	summed := strings.Fields(strings.ReplaceAll(run(t, dist, "sha256sum", "--check", "--strict", "SHA256SUMS"), ": OK", ""))
	slices.Sort(want)
	assert.DeepEqual(t, summed, want)

	source := regexp.MustCompile(`(?m)^COPY (?:--\S+ )?(\S+)`)
	for _, copied := range source.FindAllStringSubmatch(read(t, "Dockerfile"), -1) {
		_, err := os.Stat(filepath.Join(dist, strings.ReplaceAll(copied[1], "${TARGETARCH}", runtime.GOARCH)))
		assert.Check(t, err)
	}
	roots := []byte(read(t, filepath.Join(dist, "ca-certificates.crt")))
	assert.Assert(t, x509.NewCertPool().AppendCertsFromPEM(roots))
}

// checkArchive unpacks the archive of a target, checks its files and returns its name.
func checkArchive(t *testing.T, dist, system, arch string) (archive string) {
	t.Helper()
	name, dir := "queend-"+system+"-"+arch, t.TempDir()
	program, want := "queend", "THIRD-PARTY.txt _queend queend queend.1 queend.bash"
	archive, unpack := name+".tar.gz", []string{"tar", "-xzf"}
	switch system {
	case "linux":
		want += " queend.env queend.service queend.sysusers"
	case "windows":
		program, want, archive, unpack = "queend.exe", "THIRD-PARTY.txt queend.exe", name+".zip", []string{"unzip"}
	}
	run(t, dir, append(unpack, filepath.Join(dist, archive))...)
	assert.DeepEqual(t, strings.Fields(run(t, dir, "env", "LC_ALL=C", "ls", name)), strings.Fields(want))
	info, err := buildinfo.ReadFile(filepath.Join(dir, name, program))
	assert.NilError(t, err)
	for _, setting := range []debug.BuildSetting{{Key: "GOOS", Value: system}, {Key: "GOARCH", Value: arch}} {
		assert.Assert(t, slices.Contains(info.Settings, setting), "%s was built with %v", archive, info.Settings)
	}
	checkLicenses(t, read(t, filepath.Join(dir, name, "THIRD-PARTY.txt")), info)
	return archive
}

func checkStatic(t *testing.T, path, arch string) {
	t.Helper()
	program, err := elf.Open(path)
	assert.NilError(t, err)
	defer program.Close() //nolint:errcheck // only read from
	machine := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}[arch]
	if libraries, err := program.ImportedLibraries(); program.Machine != machine || len(libraries) > 0 || err != nil {
		t.Errorf("%s is for %v and needs %v, %v", path, program.Machine, libraries, err)
	}
}

func checkBillOfMaterials(t *testing.T, path string) {
	t.Helper()
	var bom struct {
		Format   string `json:"bomFormat"`
		Metadata struct {
			Component struct{ Name, Version string }
		}
		Components []struct{ Name, Version string }
	}
	assert.NilError(t, json.Unmarshal([]byte(read(t, path)), &bom))
	if bom.Format != "CycloneDX" || bom.Metadata.Component.Name != "queend" || bom.Metadata.Component.Version != version || len(bom.Components) < 10 {
		t.Errorf("%s is %+v", path, bom)
	}
}

func TestAReleaseIsReproducible(t *testing.T) {
	first, second := read(t, filepath.Join(release(t), "SHA256SUMS")), filepath.Join(t.TempDir(), "dist")
	run(t, "..", "sh", "-c", `umask 077 && TZ=Asia/Tokyo exec "$@"`, "sh",
		"make", "release", "DIST="+second, "VERSION="+version, "TARGETS=linux/"+runtime.GOARCH)
	for line := range strings.Lines(read(t, filepath.Join(second, "SHA256SUMS"))) {
		assert.Check(t, strings.Contains(first, line), "the second build differs: %s", line)
	}
	if host, err := os.Hostname(); err == nil && !strings.HasPrefix(host, "localhost") && len(host) > 8 {
		assert.Check(t, !strings.Contains(read(t, filepath.Join(second, native+".rpm")), host), "the .rpm names the build machine")
	}
}

func TestPackageVersionsSortInTheOrderOfHistory(t *testing.T) {
	dpkg, previous := have(t, "dpkg"), ""
	for _, c := range [][2]string{
		{"1234567", "0~19700101000100.1234567"},
		{"abc1234-dirty", "0~19700101000100.abc1234+dirty"},
		{"v1.2.3-rc-1", "1.2.3~rc.1"},
		{"v1.2.3-rc-1-2-gabc1234", "1.2.3~rc.1+2.gabc1234"},
		{"v1.2.3", "1.2.3"},
		{"v1.2.3-9-gfbc1234", "1.2.3+9.gfbc1234"},
		{"v1.2.3-10-gabc1234-dirty", "1.2.3+10.gabc1234+dirty"},
		{"1.3", "1.3"},
	} {
		assert.Equal(t, run(t, ".", "env", "SOURCE_DATE_EPOCH=60", "./package-version", c[0]), c[1]+"\n")
		run(t, ".", dpkg, "--compare-versions", previous, "lt", c[1])
		previous = c[1]
	}
}
