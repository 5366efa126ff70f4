package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	link      = regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)
	codeBlock = regexp.MustCompile("(?s)```.*?```")
	heading   = regexp.MustCompile(`(?m)^#+ (.+)$`)
	tableRows = regexp.MustCompile(`(?m)(^\|.*\n)+`)
)

// linkTarget returns the path of the file that a link on a page names.
func linkTarget(page, file string) string {
	if file == "" {
		return page
	}
	return filepath.Join(filepath.Dir(page), file)
}

// splitAtHeadings returns each heading of a page with the text up to the next one.
func splitAtHeadings(text string) (parts []string) {
	starts := append(heading.FindAllStringIndex(text, -1), []int{len(text)})
	for i, start := range starts[1:] {
		parts = append(parts, text[starts[i][0]:start[0]])
	}
	return parts
}

// sections returns the parts of a page by the anchors with which links name them.
func sections(text string) map[string]string {
	found, punctuation := map[string]string{}, regexp.MustCompile(`[^a-z0-9 _-]`)
	for _, part := range splitAtHeadings(text) {
		name := punctuation.ReplaceAllString(strings.ToLower(heading.FindStringSubmatch(part)[1]), "")
		found[strings.ReplaceAll(name, " ", "-")] += part
	}
	return found
}

// codeSpans returns the contents of the code spans outside of code blocks.
func codeSpans(text string) []string {
	return submatches("`([^`\n]+)`", codeBlock.ReplaceAllString(text, ""))
}

// rows returns the cells of the tables whose first heading begins with one of the titles.
func rows(text string, titles ...string) (found [][]string) {
	for _, lines := range tableRows.FindAllString(text, -1) {
		if !slices.ContainsFunc(titles, func(title string) bool { return strings.HasPrefix(lines, "| "+title) }) {
			continue
		}
		for _, line := range slices.Collect(strings.Lines(lines))[2:] {
			found = append(found, strings.Split(line[1:], " |"))
		}
	}
	return found
}

// column returns one column of those tables, with a line for each cell.
func column(text string, index int, titles ...string) (cells string) {
	for _, row := range rows(text, titles...) {
		cells += row[index] + "\n"
	}
	return cells
}

// submatches returns the first group of each match.
func submatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func setOf(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}
