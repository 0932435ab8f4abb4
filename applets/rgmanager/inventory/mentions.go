package inventory

import (
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/lazyregexp"
)

// This file finds the paths in a configuration file whose syntax is unknown. It may find too many, because only those
// count that exist on some node.

const (
	// maxMentions is how many paths of one file count. Our choice: a file with more is a table, and not configuration.
	maxMentions = 4000
	// maxSetting is how many bytes before a path count as the name of its setting, and maxPath how long the path may
	// be. Both are our choice. A whole file may be on one line.
	maxSetting, maxPath = 40, 512
)

var (
	// comments matches those of the common formats. Within a line, a comment follows a blank or a semicolon.
	comments = lazyregexp.New(`(?m)<!--(?s:.*?)-->|(?:^|[ \t;])/\*[\s*](?s:.*?)\*/|(?:^|[ \t;])(?:#|//).*|` +
		`(?:^|[ \t])(?:;|-- ).*|^[ \t]*(?:%|dnl\b).*`)
	// optional matches the text before a path that need not exist, such as "IncludeOptional" or a test of the shell.
	optional = lazyregexp.New(`(?i)optional|include_try|if_?exists?|(?:\[|\btest) +(?:! +)?-[a-z] `)
	// output matches the settings of what a server writes.
	output = lazyregexp.New(`(?i)pid|socket|cache|lock_?(?:file|dir)|dump|lease|state_?(?:file|dir)|` +
		`(?:\b|_|error|custom|access|transfer)log(?:\b|_|file|dir|path)`)
	// absolutePath has a path as its group. That does not continue a word, a variable or the host of a URL.
	absolutePath = lazyregexp.New(`(?:^-\w|^|[\s=:,"'<>(\[{@|])(/[^\s;,"'<>(){}\[\]|\\]+)`)
	// relativePath matches a word that may name a file, because it has an extension.
	relativePath = lazyregexp.New(`^[\w.][\w./@+-]*\.[a-z]\w*$`)
	// inputName and inputSetting match the names and the settings of certificates, keys, code and configuration.
	inputName = lazyregexp.New(
		`\.(?:cer|cfg|cnf|conf|crl|crt|der|htpasswd|ini|jar|jks|key|keytab|lua|p12|pem|pfx|sh|so)$|/s?bin/`)
	inputSetting = lazyregexp.New(`(?i)cert|key|include|licen[cs]e|passw|secret|dhparam|ca_?file|userfile`)
)

// isInput reports whether a file is one that servers read and do not write. setting is the text before it.
func isInput(setting, file string) bool {
	return inputName().MatchString(file) || inputSetting().MatchString(setting)
}

// findMentions returns the paths outside the comments of a text. A script has none, because it decides by itself what
// it needs. Neither has a binary file.
func findMentions(text string) (all []mention) {
	if strings.HasPrefix(text, "#!") || strings.ContainsRune(text, 0) {
		return nil
	}
	var needless []string
	for line := range strings.Lines(comments().ReplaceAllString(text, " ")) {
		for _, at := range absolutePath().FindAllStringSubmatchIndex(line, maxMentions) {
			setting := line[max(0, at[2]-maxSetting):at[2]]
			setting = setting[strings.LastIndexAny(setting, ";,{")+1:] // Those end an earlier setting.
			for _, file := range readings(line, at[2], at[3]) {
				if optional().MatchString(setting) || output().MatchString(setting) {
					needless = append(needless, file)
				}
				all = append(all, mention{path: file, input: isInput(setting, file)})
			}
		}
		if !optional().MatchString(line) {
			all = append(all, relativeMentions(line)...)
		}
		if len(all) > maxMentions {
			return nil
		}
	}
	return slices.DeleteFunc(all, func(m mention) bool { return slices.Contains(needless, m.path) })
}

// readings returns the paths that may begin with the word line[from:to]. A path may go on after a blank, up to a quote
// or the end of the line, and a colon may be part of it or end it. One with a wildcard or a variable names no file.
func readings(line string, from, to int) (all []string) {
	if to-from > maxPath {
		return nil
	}
	word, rest := line[from:to], strings.TrimRight(line[from:min(len(line), from+maxPath)], "; \t\r\n")
	if end := strings.IndexAny(rest, `"'<`); end >= 0 {
		rest = rest[:end]
	}
	for _, file := range append(strings.Split(word, ":"), word, rest) {
		file = path.Clean(file)
		if path.IsAbs(file) && !strings.ContainsAny(file, "*?$") && !slices.Contains(all, file) {
			all = append(all, strings.Clone(file)) // The text of the file need not stay in memory.
		}
	}
	return all
}

// relativeMentions returns the relative paths in a line that reads a file, such as "include snippets/tls.conf;".
func relativeMentions(line string) (all []mention) {
	if !inputSetting().MatchString(line) {
		return nil
	}
	separates := func(r rune) bool { return strings.ContainsRune(" \t\r\n=;\"'<>", r) }
	for word := range strings.FieldsFuncSeq(line, separates) {
		if relativePath().MatchString(word) {
			all = append(all, mention{path: strings.Clone(word)})
		}
	}
	return all
}
