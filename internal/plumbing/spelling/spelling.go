package spelling

import (
	"cmp"
	"slices"
	"strings"
)

// Nearest returns the first candidate with the smallest edit distance from word. There must be at
// least one candidate.
func Nearest(word string, candidates []string) string {
	return slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Compare(Edits(word, a), Edits(word, b))
	})
}

// Similar returns a candidate that word may be a slip for: one within a few edits, or one that lacks or
// adds a whole part at either end, such as amqp-listen for listen.
func Similar(word string, candidates []string) (near string, found bool) {
	if len(candidates) == 0 {
		return "", false
	}
	if near = Nearest(word, candidates); Edits(word, near) <= min(max(2, len(word)/5), len(word)/2) {
		return near, true
	}
	extends := func(long, short string) bool {
		return slices.ContainsFunc([]string{"-", "."}, func(between string) bool {
			front, isEnd := strings.CutSuffix(long, between+short)
			return strings.HasPrefix(long, short+between) || isEnd && !strings.Contains(front, "-")
		})
	}
	i := slices.IndexFunc(candidates, func(c string) bool { return extends(c, word) || extends(word, c) })
	if i < 0 {
		return "", false
	}
	return candidates[i], true
}

// Edits returns the Levenshtein distance between a and b, in bytes.
func Edits(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
