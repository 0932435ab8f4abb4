package doctest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// TestADR: each decision has a number of its own, in its name and its heading.
func TestADR(t *testing.T) {
	atTop(t)
	files, err := filepath.Glob("docs/dev/adr/[0-9]*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no decisions: %v", err)
	}
	seen := map[int]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var named, headed int
		if _, err := fmt.Sscanf(filepath.Base(file), "%d-", &named); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if _, err := fmt.Sscanf(string(text), "# %d.", &headed); err != nil || headed != named {
			t.Errorf("%s has the heading of %d", file, headed)
		}
		if other := seen[named]; other != "" {
			t.Errorf("%s and %s have one number", file, other)
		}
		seen[named] = file
	}
}

var (
	adrRow       = regexp.MustCompile(`(?m)^\| \[?(\d+)(?:\]\((.*?)\))? \| .+ \| (.*) \|$`)
	adrStatus    = regexp.MustCompile(`^(accepted|amended by \d+(, \d+)*|superseded by \d+|folded into \d+)$`)
	adrReference = regexp.MustCompile(`\b(?:adr/|ADRs? )\d+(?:(?:,| and) \d{2,4}\b)*`)
	adrFileName  = regexp.MustCompile(`(?:adr/|\()(\d{4}-[a-z0-9-]+\.md)`)
	digits       = regexp.MustCompile(`\d+`)
)

// numbersIn returns all whole numbers in a text.
func numbersIn(text string) (numbers []int) {
	for _, word := range digits.FindAllString(text, -1) {
		n, _ := strconv.Atoi(word) // one that is too large names no decision either
		numbers = append(numbers, n)
	}
	return numbers
}

// adrFiles returns the file name of each decision by its number.
func adrFiles(t *testing.T) map[int]string {
	t.Helper()
	paths, err := filepath.Glob("docs/dev/adr/[0-9]*.md")
	if err != nil {
		t.Fatal(err)
	}
	files := map[int]string{}
	for _, path := range paths {
		files[numbersIn(path)[0]] = filepath.Base(path)
	}
	return files
}

// TestADR_Index: each decision has one row with a status, and each row has a file unless it is folded.
func TestADR_Index(t *testing.T) {
	atTop(t)
	index, err := os.ReadFile("docs/dev/adr/README.md")
	if err != nil {
		t.Fatal(err)
	}
	files, listed := adrFiles(t), map[int]bool{}
	for _, row := range adrRow.FindAllStringSubmatch(string(index), -1) {
		n, link, status := numbersIn(row[1])[0], row[2], row[3]
		if listed[n] {
			t.Errorf("%d has two rows", n)
		}
		listed[n] = true
		if !adrStatus.MatchString(status) {
			t.Errorf("%d has the unknown status %q", n, status)
		}
		if link != files[n] {
			t.Errorf("%d links to %q, but its file is %q", n, link, files[n])
		}
		if strings.HasPrefix(status, "folded") != (files[n] == "") {
			t.Errorf("%d is %q and has the file %q; the folded ones, and only they, have none", n, status, files[n])
		}
		for _, other := range numbersIn(status) {
			if other == n || files[other] == "" {
				t.Errorf("%d is %q, but %d is not another decision with a file", n, status, other)
			}
		}
	}
	for n, file := range files {
		if !listed[n] {
			t.Errorf("%s has no row in docs/dev/adr/README.md", file)
		}
	}
}

// TestADR_References: whatever names a decision, by number or by file, names one that exists.
func TestADR_References(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all sources, and says the same of them on any machine")
	files, found := adrFiles(t), 0
	eachLine(t, "*", func(place, line string) {
		if !strings.Contains(line, "adr/") && !strings.Contains(line, "ADR") {
			return
		}
		for _, reference := range adrReference.FindAllString(line, -1) {
			found++
			for _, n := range numbersIn(reference) {
				if files[n] == "" {
					t.Errorf("%s: decision %d has no file; see docs/dev/adr/README.md", place, n)
				}
			}
		}
		for _, link := range adrFileName.FindAllStringSubmatch(line, -1) {
			if files[numbersIn(link[1])[0]] != link[1] {
				t.Errorf("%s: there is no docs/dev/adr/%s", place, link[1])
			}
		}
	})
	if found == 0 {
		t.Error("found no reference to any decision")
	}
}

// TestADR_OnlyDocumentsCite checks that no code, script or unit sends its reader to the archive of decisions.
func TestADR_OnlyDocumentsCite(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all sources, and says the same of them on any machine")
	eachLine(t, "*", func(place, line string) {
		isDocument := strings.HasPrefix(place, "docs/") || strings.HasPrefix(place, "CHANGELOG.md")
		mayCite := strings.Contains(line, "adr/") || strings.Contains(line, "ADR") // This is much faster.
		if isDocument || !mayCite {
			return
		}
		if adrReference.MatchString(line) {
			t.Errorf("%s cites a decision record: give the reason in place, or cite a page of docs/rules", place)
		}
	})
}
