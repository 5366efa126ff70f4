// Style checks that each line that has changed since a commit does one thing. Unlike golangci-lint,
// it needs no types, so it takes a second, and it also reads the console and the files for other
// systems. Run it with `make lint-style`.
package main

import (
	"cmp"
	"fmt"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: style COMMIT")
	}
	reports, err := checkSince(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if len(reports) > 0 {
		log.Fatal(strings.Join(reports, "\n"))
	}
}

// checkSince reports the findings in the lines of the working directory that a commit does not have.
func checkSince(commit string) (reports []string, err error) {
	const goFiles, consoleFiles = "*.go", "api/console/*.js"
	diff, err := git("diff", "--unified=0", "--no-prefix", "--no-color", "--no-ext-diff", "--find-renames",
		"--diff-filter=d", commit, "--", goFiles, consoleFiles)
	if err != nil {
		return nil, err
	}
	untracked, err := git("ls-files", "--others", "--exclude-standard", "--", goFiles, consoleFiles)
	if err != nil {
		return nil, err
	}
	changes := parseDiff(diff)
	for path := range strings.Lines(untracked) {
		changes = append(changes, change{path: strings.TrimSpace(path), whole: true})
	}
	for _, c := range changes {
		findings, err := checkFile(c.path)
		if err != nil {
			return nil, err
		}
		for _, f := range findings {
			if c.whole || slices.Contains(c.lines, f.line) {
				reports = append(reports, fmt.Sprintf("%s:%d: %s", c.path, f.line, f.advice))
			}
		}
	}
	return reports, nil
}

// A change lists the new lines of a file, unless the whole file is new.
type change struct {
	path  string
	lines []int
	whole bool
}

var hunkHeader = regexp.MustCompile(`(?m)^@@ \S+ \+(\d+),?(\d*) @@`)

// parseDiff reads a unified diff without context.
func parseDiff(diff string) (changes []change) {
	for _, file := range strings.Split(diff, "\n+++ ")[1:] {
		path, hunks, _ := strings.Cut(file, "\n")
		c := change{path: strings.TrimSpace(path)}
		for _, hunk := range hunkHeader.FindAllStringSubmatch(hunks, -1) {
			first, _ := strconv.Atoi(hunk[1])              //nolint:errcheck // only digits match
			count, _ := strconv.Atoi(cmp.Or(hunk[2], "1")) //nolint:errcheck // only digits match
			for i := range count {
				c.lines = append(c.lines, first+i)
			}
		}
		changes = append(changes, c)
	}
	return changes
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return string(out), nil
}
