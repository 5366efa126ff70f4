// Package typo recognizes a mistyped name.
package typo

// Of reports whether sent is a typo of known. It allows the more slips the longer that is. A short name is one slip
// away from many other words, such as mode from code, so it must keep its first letter.
func Of(sent, known string) bool {
	switch {
	case len(known) >= 10:
		return Within(sent, known, 2)
	case len(known) >= 6:
		return Within(sent, known, 1)
	case len(known) >= 4:
		return Within(sent, known, 1) && sent[0] == known[0]
	}
	return sent == known+"s"
}

// Within reports whether at most n insertions, deletions, replacements or swaps of neighbours
// turn a into b.
func Within(a, b string, n int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if a == "" || b == "" || n == 0 {
		return len(a)+len(b) <= n
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0] && Within(a[2:], b[2:], n-1)
	return swapped || Within(a[1:], b[1:], n-1) || Within(a[1:], b, n-1) || Within(a, b[1:], n-1)
}
