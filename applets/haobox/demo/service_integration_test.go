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
	tutorial = "../../../docs/tutorials/demo.md"
	// The transcript stands between these two lines of the tutorial.
	transcriptBegin, transcriptEnd = "```text\n", "```\n"
	// The demo must fit on two screens.
	maxLines, maxColumns = 90, 100
)

var (
	// varying matches what differs from run to run: times, ports, durations, and the client's count.
	varying = regexp.MustCompile(`\d+-\d+-\d+ [\d:.]+|(0\.1:|--ipport )\d+|( [\d.]+ (s|min)\b)+|\d+ errors?`)
	// progress matches what "haobox service add" prints only if it finds the service between two states. Unlike a
	// result, such a line has no full stop.
	progress = regexp.MustCompile(`^web (is|has|must) .*[^.]\n`)
	// lineEnd matches the spaces at the end of a line, which the tutorial does not keep.
	lineEnd = regexp.MustCompile(`(?m) +$`)
)

// steadyLines returns the lines of a transcript without what depends on the moment, or on the speed of the machine.
func steadyLines(transcript string) (lines []string) {
	for line := range strings.Lines(transcript) {
		if !progress.MatchString(line) {
			lines = append(lines, varying.ReplaceAllString(line, "*"))
		}
	}
	return lines
}

// TestDemo runs "haobox demo", and compares its output with the transcript in the tutorial. To rewrite that:
//
//	go test -tags integration -run 'TestDemo$' ./applets/haobox/demo -update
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

	page, err := os.ReadFile(tutorial)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), transcriptBegin)
	shown, after, found := strings.Cut(rest, transcriptEnd)
	if !found {
		t.Fatalf("%s has no transcript", tutorial)
	}
	got := lineEnd.ReplaceAllString(s.out.String(), "")
	diff := cmp.Diff(steadyLines(shown), steadyLines(got))
	if diff != "" && goldentest.Updating() {
		goldentest.Compare(t, tutorial, before+transcriptBegin+got+transcriptEnd+after)
	} else if diff != "" {
		t.Errorf("the transcript in %s (-shown +got):\n%s", tutorial, diff)
	}

	lines := strings.Split(shown, "\n")
	if len(lines) > maxLines {
		t.Errorf("the transcript has %d lines, but two screens have %d", len(lines), maxLines)
	}
	for _, line := range lines {
		if len(line) > maxColumns {
			t.Errorf("wider than %d columns: %s", maxColumns, line)
		}
	}
}
