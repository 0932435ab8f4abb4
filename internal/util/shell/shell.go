// Package shell quotes words for a POSIX shell.
package shell

import "strings"

// plain holds the characters that have no special meaning in an argument.
const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./=,:@+%"

// Quote returns a text in single quotes, so that a shell reads it back as one word.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// Word is like Quote, but leaves a text alone that needs no quotes. It suits commands that people read.
func Word(text string) string {
	if text != "" && strings.Trim(text, plain) == "" {
		return text
	}
	return Quote(text)
}

// Join returns the command line that a shell splits into the given words.
func Join(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Word(word)
	}
	return strings.Join(quoted, " ")
}
