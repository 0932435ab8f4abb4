package doctest

// The tests in this file check that a test stands behind each command of README.md.
// Most of those tests need root, so this file only reads their sources.

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

const readmePage = "README.md"

// readmeCommands returns the commands of the README, without prompts and comments. A command is a line of a code
// block, or a code span of several words. The fenced block has the demo's output, which TestDemo checks.
func readmeCommands(t *testing.T) (commands []string) {
	t.Helper()
	text := regexp.MustCompile("(?s)\\\\\n +|```.*?```").ReplaceAllString(readPages(t, readmePage)[readmePage], "")
	for _, line := range regexp.MustCompile(`(?m)^    (?:\w+# )?(.*?)(?: +# .*)?$`).FindAllStringSubmatch(text, -1) {
		commands = append(commands, line[1])
	}
	for _, span := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(text, -1) {
		if strings.Contains(span[1], " ") {
			commands = append(commands, span[1])
		}
	}
	return commands
}

// scriptCode returns the scripts that match the patterns as one text, without their comment lines.
func scriptCode(t *testing.T, patterns ...string) string {
	t.Helper()
	var code strings.Builder
	for _, text := range readPages(t, patterns...) {
		code.WriteString(regexp.MustCompile(`(?m)^\s*#.*`).ReplaceAllString(text, ""))
	}
	return code.String()
}

// TestReadme_Commands checks that some test runs each command of the README. The tests of the three ways in take a
// command from the README by its first words. The scripts of CI spell theirs out.
func TestReadme_Commands(t *testing.T) {
	atTop(t)
	const typingTests = "tools/lab/cases/readme-* testdata/integration/*_readme.txtar"
	commands, isTyped := readmeCommands(t), map[string]bool{}
	call := regexp.MustCompile(`(?:types \S+|readme_command|type\.sh \S+) '([^']+)'`)
	for _, match := range call.FindAllStringSubmatch(scriptCode(t, strings.Fields(typingTests)...), -1) {
		first := slices.IndexFunc(commands, func(command string) bool { return strings.HasPrefix(command, match[1]) })
		if first < 0 {
			t.Errorf("a test types %q, but no command of README.md begins so", match[1])
			continue
		}
		isTyped[commands[first]] = true
	}
	ci := strings.ReplaceAll(scriptCode(t, ".ci/run", "tools/check", "tools/release"), "make -s ", "make ")
	for _, command := range commands {
		isInCI := regexp.MustCompile(`[\s'(]` + regexp.QuoteMeta(command) + `[\s']`).MatchString(ci)
		if !isTyped[command] && !isInCI {
			t.Errorf("no test runs %q of README.md: add it to .ci/run, tools/check or one of %s", command, typingTests)
		}
	}
}
