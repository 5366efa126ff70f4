package docs

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"gotest.tools/v3/golden"

	"queend/internal/config"
)

// generated checks the part of a page that stands between "<!-- NAME, written by go test ./docs -update -->"
// and "<!-- end -->", or writes it with -update.
func generated(t *testing.T, path, name, want string) {
	t.Helper()
	begin, end := "<!-- "+name+", written by go test ./docs -update -->\n", "<!-- end -->\n"
	before, rest, hasBegin := strings.Cut(read(t, path), begin)
	got, after, hasEnd := strings.Cut(rest, end)
	switch {
	case !hasBegin || !hasEnd:
		t.Fatalf("%s has no place for %s", path, name)
	case got == want:
	case !golden.FlagUpdate():
		t.Errorf("%s is not what the program says; run go test ./docs -update. It should have:\n%s", path, want)
	default:
		if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestConfigurationListsEverySetting(t *testing.T) {
	generated(t, "reference/configuration.md", "settings", settingsList())
}

// settingsList returns the Markdown list of all environment variables.
func settingsList() (list string) {
	for _, s := range config.Settings() {
		if s.Default != "" {
			s.Default = " (`" + s.Default + "`)"
		}
		list += fmt.Sprintf("- `%s`%s: %s\n", s.Name, s.Default, strings.ReplaceAll(s.Effect, "<", `\<`))
	}
	return list
}

func TestTheSettingsThatPagesNameExist(t *testing.T) {
	// These belong to the commands, or to Queen and its clients.
	code := setOf(strings.Fields("QUEEND_URL QUEEND_TOKEN QUEEND_TOKEN_FILE QUEEN_SERVER QUEEN_TOKEN QUEEN_RAFT_PEERS"))
	ignored := strings.Fields("QUEEN_CACHE_REFRESH_INTERVAL_MS QUEEN_POP_AUTOPILOT_BATCH RETENTION_BATCH_SIZE")
	maps.Copy(code, setOf(ignored))
	code["QUEEND_BINARY"] = true // of the clients' helpers for tests
	for _, s := range config.Settings() {
		code[s.Name] = true
		for i, c := range s.Name { // Pages name a family of settings by its prefix, such as QUEEN_RAFT_.
			if c == '_' {
				code[s.Name[:i+1]] = true
			}
		}
	}
	const setting = `\b((?:QUEEND?|JWT|DEFAULT|RETENTION|METRICS|FILE_BUFFER|PARTITION|LOG)_[A-Z0-9_]*)`
	for _, path := range pages(t) {
		reportMissing(t, path, setOf(submatches(setting, read(t, path))), "the table of settings", code)
	}
}

// Every package of the program needs a row for its folder in ARCHITECTURE.md, and a depguard rule that
// says what it may import.
func TestEveryPackageIsInTheArchitectureAndHasAnImportRule(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-f", "{{if .Module}}{{if .Module.Main}}{{.ImportPath}}{{end}}{{end}}", "../cmd/queend")
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	architecture, linter := read(t, "../ARCHITECTURE.md"), read(t, "../.golangci.yml")
	packages := strings.Fields(string(out))
	if len(packages) < 2 {
		t.Fatalf("go list printed %q", out)
	}
	for _, path := range packages {
		name := strings.TrimPrefix(path, "queend/")
		folder := regexp.MustCompile(`^(internal/|cmd/)?\w+`).FindString(name)
		if !strings.Contains(architecture, "| `"+folder+"` |") {
			t.Errorf("ARCHITECTURE.md has no row for %s", name)
		}
		if !hasImportRule(linter, strings.TrimPrefix(path, "queend")) {
			t.Errorf(".golangci.yml has no depguard rule for %s", name)
		}
	}
}

// hasImportRule reports whether the linter's configuration names the directory, or a layer that contains it.
func hasImportRule(linter, dir string) bool {
	if strings.Contains(linter, `"${base-path}`+dir+`/*.go"`) {
		return true
	}
	for ; len(dir) > 1; dir = filepath.Dir(dir) {
		if strings.Contains(linter, `"${base-path}`+dir+`/**"`) {
			return true
		}
	}
	return false
}

// What rules.md has: a heading or a paragraph that begins with the bold number for each rule, addition,
// section and fault.
var (
	ruleHeading    = regexp.MustCompile(`(?m)^(?:#+ |\*\*)((?:[BRASKTXL]|[WGE]|ST|FL|SQ)\d+)[ .]`)
	foldedRules    = regexp.MustCompile(`(?m)^(?:#+ |\*\*)SQ(\d+) to SQ(\d+)[ .]`)
	faultRow       = regexp.MustCompile(`(?m)^\*\*(F\d+)\.\*\* [^[\n]+(.*)$`)
	testOfARule    = regexp.MustCompile(`(?m)^func Test(((?:[BRASFKTXL]|[WGE]|ST|FL|SQ)\d+)_\w+)\(`)
	testOfAnything = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	coversOthers   = regexp.MustCompile(`(?:shared|covers|record)\(t((?:, "[A-Z]+\d+")+)\)`)
	citation       = regexp.MustCompile(`\b(?:[BRASFKTXL]|[WGE]|ST|FL|SQ)\d+\b`)
)

// TestEveryCitedRuleIsInRules: whoever meets the number of a rule, an
// addition, a section or a fault in a test finds it in rules.md.
func TestEveryCitedRuleIsInRules(t *testing.T) {
	page := inRules(t)
	for path, text := range sources(t, "_test.go") {
		for _, m := range testOfARule.FindAllStringSubmatch(text, -1) {
			if !page[m[2]] {
				t.Errorf("%s: Test%s names %s, which rules.md has not", path, m[1], m[2])
			}
		}
		for _, m := range coversOthers.FindAllStringSubmatch(text, -1) {
			for _, rule := range citation.FindAllString(m[1], -1) {
				if !page[rule] {
					t.Errorf("%s covers %s, which rules.md has not", path, rule)
				}
			}
		}
	}
	for _, m := range foldedRules.FindAllStringSubmatch(read(t, "rules/sqs-rules.md"), -1) {
		first, _ := strconv.Atoi(m[1]) //nolint:errcheck // the pattern has matched digits
		last, _ := strconv.Atoi(m[2])  //nolint:errcheck // likewise
		for n := first; n <= last; n++ {
			page["SQ"+strconv.Itoa(n)] = true
		}
	}
	// In comments R, FL or SQ and a number is always a rule; S and F may be other things.
	inComment := regexp.MustCompile(`//.*`)
	for path, text := range sources(t, ".go") {
		for _, comment := range inComment.FindAllString(text, -1) {
			for _, rule := range citation.FindAllString(comment, -1) {
				if (rule[0] == 'R' || strings.HasPrefix(rule, "FL") || strings.HasPrefix(rule, "SQ")) && !page[rule] {
					t.Errorf("%s cites %s, which rules.md has not", path, rule)
				}
			}
		}
	}
}

// needsConformanceTest is false for a section and for a fault.
func needsConformanceTest(rule string) bool {
	kind := strings.TrimRight(rule, "0123456789")
	return kind != "S" && kind != "F"
}

func TestEveryRuleHasAConformanceTest(t *testing.T) {
	page := map[string]bool{}
	for rule := range inRules(t) {
		if needsConformanceTest(rule) {
			page[rule] = true
		}
	}
	guarded := map[string]bool{}
	for path, text := range sources(t, "_test.go") {
		if filepath.Base(filepath.Dir(path)) != "conformance" {
			continue
		}
		for _, m := range testOfARule.FindAllStringSubmatch(text, -1) {
			if needsConformanceTest(m[2]) {
				guarded[m[2]] = true
			}
		}
	}
	compare(t, "rules.md", page, "conformance", guarded)
}

// TestFaultsNameTheirTests: the tests that the list of faults names are in
// the package it says.
func TestFaultsNameTheirTests(t *testing.T) {
	there := map[string]bool{}
	for path, text := range sources(t, "_test.go") {
		for _, m := range testOfAnything.FindAllStringSubmatch(text, -1) {
			there[filepath.Base(filepath.Dir(path))+" "+m[1]] = true
		}
	}
	name := regexp.MustCompile("\\[(\\w+)\\]|`(\\w+)`")
	for _, row := range faultRow.FindAllStringSubmatch(read(t, "rules/rules.md"), -1) {
		pkg, tests := "", 0
		for _, m := range name.FindAllStringSubmatch(row[2], -1) {
			if m[1] != "" {
				pkg = m[1]
				continue
			}
			tests++
			if !there[pkg+" "+m[2]] {
				t.Errorf("%s names %s of package %q, which is not there", row[1], m[2], pkg)
			}
		}
		if tests == 0 {
			t.Errorf("%s names no test", row[1])
		}
	}
}

// inRules are the numbers that rules.md explains.
func inRules(t *testing.T) map[string]bool {
	t.Helper()
	text := ""
	for _, page := range []string{"rules", "kv-rules", "timer-rules", "position-rules", "stream-rules", "flow-rules", "filter-rules", "sqs-rules", "binary-rules", "ephemeral-rules"} {
		text += read(t, "rules/"+page+".md")
	}
	found := map[string]bool{}
	for _, list := range [][][]string{ruleHeading.FindAllStringSubmatch(text, -1), faultRow.FindAllStringSubmatch(text, -1)} {
		for _, m := range list {
			if found[m[1]] {
				t.Errorf("rules.md has %s twice", m[1])
			}
			found[m[1]] = true
		}
	}
	return found
}

// sources are the files of the module whose names end in suffix, by path.
func sources(t *testing.T, suffix string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && strings.HasPrefix(d.Name(), ".") && d.Name() != ".." {
			return filepath.SkipDir
		}
		if !d.IsDir() && strings.HasSuffix(path, suffix) {
			files[path] = read(t, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// compare reports what only one side has.
func compare(t *testing.T, aName string, a map[string]bool, bName string, b map[string]bool) {
	t.Helper()
	reportMissing(t, aName, a, bName, b)
	reportMissing(t, bName, b, aName, a)
}

// reportMissing reports what a has and b lacks.
func reportMissing(t *testing.T, aName string, a map[string]bool, bName string, b map[string]bool) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if !b[name] {
			t.Errorf("%s has %s, %s has not", aName, name, bName)
		}
	}
}

func TestLinksLeadSomewhere(t *testing.T) {
	for _, path := range append(pages(t), "../ARCHITECTURE.md", "../CONTRIBUTING.md", "../CHANGELOG.md") {
		for _, m := range link.FindAllStringSubmatch(read(t, path), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := linkTarget(path, m[1])
			info, err := os.Stat(target)
			if err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
				continue
			}
			if m[2] != "" && !info.IsDir() && sections(read(t, target))[m[2][1:]] == "" {
				t.Errorf("%s links to %s%s, which has no such heading", path, m[1], m[2])
			}
		}
	}
}

func TestTheIndexListsEveryPage(t *testing.T) {
	index := read(t, "README.md")
	for _, path := range pages(t) {
		if filepath.Base(path) != "README.md" && !strings.Contains(index, "]("+path+")") {
			t.Errorf("docs/README.md has no link to %s", path)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// ARCHITECTURE.md and CONTRIBUTING.md point to source files, and to declarations in them.
func TestTheCodeThatContributorPagesNameExists(t *testing.T) {
	text := read(t, "../ARCHITECTURE.md") + read(t, "../CONTRIBUTING.md")
	mentions := regexp.MustCompile("(?:`\\w+\\.(\\w+)` in )?`((?:\\w+/)+\\w+\\.go)`").FindAllStringSubmatch(text, -1)
	if len(mentions) == 0 {
		t.Fatal("the pages name no source file")
	}
	for _, m := range mentions {
		if source := read(t, "../"+m[2]); m[1] != "" && !strings.Contains(source, ") "+m[1]+"(") {
			t.Errorf("%s has no method %s", m[2], m[1])
		}
	}
}
