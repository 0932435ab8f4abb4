// Package suggest finds the word that somebody has mistyped.
package suggest

import (
	"fmt"
	"strings"

	"github.com/xrash/smetrics"
)

// Closest returns the choice with the smallest edit distance from word, ignoring case. It returns "" if every choice
// differs in more than about a third of the letters. Two swapped neighbours count as one edit, and so does an
// abbreviation of at least three letters. Of equally good choices, the first one wins.
func Closest(word string, choices []string) string {
	word = strings.ToLower(word)
	maxDistance := max(1, (len(word)+1)/3)
	best, least := "", maxDistance+1
	for _, choice := range choices {
		other := strings.ToLower(choice)
		distance := smetrics.WagnerFischer(word, other, 1, 1, 1) // Inserting, deleting and replacing cost 1 each.
		abbreviates := len(word) >= 3 && strings.HasPrefix(other, word)
		if abbreviates || swapped(word, other) {
			distance = min(distance, 1)
		}
		if distance < least && distance < len(word) { // A word of one letter is not near every other letter.
			best, least = choice, distance
		}
	}
	return best
}

// swapped reports whether a is b with two neighbouring bytes exchanged.
func swapped(a, b string) bool {
	for i := 0; len(a) == len(b) && i+1 < len(a); i++ {
		if a[i] != b[i] {
			return a[i] == b[i+1] && a[i+1] == b[i] && a[i+2:] == b[i+2:]
		}
	}
	return false
}

// Hint returns "; did you mean 'CHOICE'?" for the end of an error, or "" if no choice is near to word.
func Hint(word string, choices []string) string {
	best := Closest(word, choices)
	if best == "" {
		return ""
	}
	return fmt.Sprintf("; did you mean '%s'?", best)
}
