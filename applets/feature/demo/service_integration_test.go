//go:build linux && (integration || system)

package demo_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform/testskip"
)

const (
	transcript = "testdata/service.golden"
	// The demo must fit on two screens.
	maxLines, maxColumns = 90, 100
)

var (
	// varying matches what differs from run to run: times, ports, durations, and the client's count.
	varying = regexp.MustCompile(`\d+-\d+-\d+ [\d:.]+|(0\.1:|--ipport )\d+|( [\d.]+ (s|min)\b)+|\d+ errors?`)
	// progress matches what "haobox service add" prints only if it finds the service between two states. Unlike a
	// result, such a line has no full stop.
	progress = regexp.MustCompile(`^web (is|has|must) .*[^.]\n`)
	// lineEnd matches the spaces at the end of a line, which the transcript does not keep.
	lineEnd = regexp.MustCompile(`(?m) +$`)
)

// steadyLines returns the lines of a transcript without what depends on the moment, or on the speed of the machine.
func steadyLines(output string) (lines []string) {
	for line := range strings.Lines(output) {
		if !progress.MatchString(line) {
			lines = append(lines, varying.ReplaceAllString(line, "*"))
		}
	}
	return lines
}

// TestDemo runs "haobox demo", and compares its output with the transcript and the README. To rewrite the transcript:
//
//	go test -tags integration -run 'TestDemo$' ./applets/feature/demo -update
func TestDemo(t *testing.T) {
	t.Parallel()
	testskip.IfShort(t, "two nodes with their daemons, and a z/VM")
	binary, room := ownFile(t, cmdtest.Build(t)), shortFolder(t)
	ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
	defer cancel()
	s := start(ctx, t, binary, room)
	if err := s.cmd.Wait(); err != nil || s.errs.String() != "" {
		t.Fatalf("%v\n%s%s", err, s.out.String(), s.errs.String())
	}
	nothingLeft(t, binary, room)

	shown, err := os.ReadFile(transcript)
	if err != nil {
		t.Fatal(err)
	}
	got := lineEnd.ReplaceAllString(s.out.String(), "")
	diff := cmp.Diff(steadyLines(string(shown)), steadyLines(got))
	if diff != "" && goldentest.Updating() {
		goldentest.Compare(t, transcript, got)
	} else if diff != "" {
		t.Errorf("%s (-shown +got):\n%s", transcript, diff)
	}
	expectReadmeExcerpt(t, got)

	lines := strings.Split(string(shown), "\n")
	if len(lines) > maxLines {
		t.Errorf("the transcript has %d lines, but two screens have %d", len(lines), maxLines)
	}
	for _, line := range lines {
		if len(line) > maxColumns {
			t.Errorf("wider than %d columns: %s", maxColumns, line)
		}
	}
}

// expectReadmeExcerpt checks that the demo has printed what the README quotes, where "..." stands for any lines.
func expectReadmeExcerpt(t *testing.T, output string) {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(readme), "```text\n")
	excerpt, _, found := strings.Cut(rest, "```\n")
	if !found {
		t.Fatal("README.md shows no output")
	}
	output = strings.Join(steadyLines(output), "")
	for part := range strings.SplitSeq(strings.Join(steadyLines(excerpt), ""), "...\n") {
		if _, output, found = strings.Cut(output, part); !found {
			t.Fatalf("README.md shows what the demo does not print, or not in this order:\n%s", part)
		}
	}
}
