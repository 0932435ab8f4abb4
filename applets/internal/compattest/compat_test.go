//go:build linux

// Package compattest has only tests. They keep the promise of docs/reference/compatibility.md.
//
// A fact is one line, "SUBJECT: CLAIM", about something that users rely on, such as an option or a JSON field. Each
// other file of this package collects the facts of one topic from this tree. A snapshot is the folder
// testdata/compat/VERSION, with the facts that a release has added to those of the releases before it. Each fact of
// each snapshot must still be true. New facts need no snapshot until the next release.
//
// -update never touches a snapshot. Only "make snapshot" writes one, and never that of a release that has been made.
package compattest

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

const (
	top         = "../../../"
	snapshots   = "testdata/compat/"
	versionFile = "internal/util/version/VERSION"
	// firstPromise is the first release that has a snapshot.
	firstPromise = "0.4.0"
)

var take = flag.String("snapshot", "", "take the snapshot of this coming release, such as 0.5.0")

// A topic is one file of a snapshot.
type topic struct {
	name    string
	collect func(*testing.T, *facts)
	// advice says how to make the change without breaking the promise.
	advice string
}

var topics = []topic{
	{"cluster-conf", collectClusterConf, "Keep accepting what the release accepted, with the same defaults."},
	{"commands", collectCommands, "Keep the old spelling beside the new one."},
	{"exit-statuses", collectExitStatuses, "Keep the status, and use a new number for a new case."},
	{"json", collectJSON, "Keep the field and its type, and add a new one beside it."},
	{"api", collectAPI, "Keep the address and its fields, and add new ones that are optional."},
	{"metrics", collectMetrics, "Keep the metric and its labels, and add a new one beside it."},
	{"protocols", collectProtocols, `Restore the golden files, and see "Change a protocol" in docs/design.md.`},
}

// TestPromises holds this tree against the snapshots of all releases.
func TestPromises(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "reads the sources")
	if *take != "" {
		beginSnapshot(t, *take)
	}
	for _, topic := range topics {
		t.Run(topic.name, func(t *testing.T) {
			t.Parallel()
			var now facts
			topic.collect(t, &now)
			if *take != "" && !t.Failed() {
				topic.write(t, *take, now)
			}
			for _, release := range releases(t) {
				topic.hold(t, release, now)
			}
			if isReleaseTree(t) && len(topic.additions(t, releases(t), now)) > 0 {
				t.Errorf("the snapshot of %s lacks some facts. If you are making that release, run "+
					`"make snapshot RELEASE=%[1]s". Otherwise add the heading "## Unreleased" to CHANGELOG.md.`,
					version(t))
			}
		})
	}
}

// hold fails the test if a fact of a release's snapshot is no longer true.
func (topic topic) hold(t *testing.T, release string, now facts) {
	t.Helper()
	broken := slices.DeleteFunc(topic.read(t, release), now.imply)
	if len(broken) == 0 {
		return
	}
	lastResort := "If there is no other way, delete these lines by hand, and announce the break in CHANGELOG.md."
	if compareVersions(release, version(t)) > 0 {
		lastResort = `That release is yet to be made, so you may also run "make snapshot RELEASE=` + release + `".`
	}
	t.Errorf("%s promises what is no longer true:\n\t%s\n%s\n%s",
		topic.file(release), strings.Join(broken, "\n\t"), topic.advice, lastResort)
}

func (topic topic) file(release string) string {
	return snapshots + release + "/" + topic.name + ".txt"
}

// read returns the facts in a release's snapshot.
func (topic topic) read(t *testing.T, release string) (lines []string) {
	t.Helper()
	for line := range strings.Lines(read(t, topic.file(release))) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	return lines
}

// additions returns the facts of this tree that none of these releases has, sorted.
func (topic topic) additions(t *testing.T, releases []string, now facts) []string {
	t.Helper()
	known := map[string]bool{}
	for _, release := range releases {
		for _, line := range topic.read(t, release) {
			known[line] = true
		}
	}
	return slices.DeleteFunc(now.lines(), func(line string) bool { return known[line] })
}

func (topic topic) write(t *testing.T, release string, now facts) {
	t.Helper()
	var text strings.Builder
	for _, line := range topic.additions(t, releasesBefore(t, release), now) {
		text.WriteString(line + "\n")
	}
	write(t, topic.file(release), text.String())
}

// beginSnapshot makes the folder of a release, with the configuration files that it promises to accept. It ends the
// test if the last commit already has that version or a later one.
func beginSnapshot(t *testing.T, release string) {
	t.Helper()
	committed, err := exec.Command("git", "show", "HEAD:"+versionFile).Output()
	if err != nil {
		t.Fatalf("ask git for the last release: %v", err)
	}
	if err := checkComing(release, strings.TrimSpace(string(committed))); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(top+snapshots+release, 0o755); err != nil {
		t.Fatal(err)
	}
	freezeConfigurations(t, release)
}

// checkComing returns an error unless release is a version after current.
func checkComing(release, current string) error {
	n := versionNumbers(release)
	if release != fmt.Sprintf("%d.%d.%d", n[0], n[1], n[2]) {
		return fmt.Errorf("%q is not a version such as 0.5.0; a candidate has no snapshot of its own", release)
	}
	if compareVersions(release, current) <= 0 {
		return fmt.Errorf("the snapshot of %s cannot change, because release %s has been made", release, current)
	}
	return nil
}

// TestSnapshots_BelongToReleases: each release since the first promise has a snapshot. Only the coming release may
// have one too.
func TestSnapshots_BelongToReleases(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "reads the sources")
	all, changelog := releases(t), read(t, "CHANGELOG.md")
	if len(all) == 0 {
		t.Fatalf("%s has no snapshot", snapshots)
	}
	for line := range strings.Lines(changelog) {
		release, isHeading := strings.CutPrefix(strings.TrimSpace(line), "## ")
		isPromised := isHeading && !strings.Contains(release, "-") && compareVersions(release, firstPromise) >= 0
		if isPromised && !slices.Contains(all, release) {
			t.Errorf(`release %s has no snapshot; run "make snapshot RELEASE=%[1]s" before its commit`, release)
		}
	}
	for i, release := range all {
		isComing := i == len(all)-1 && compareVersions(release, version(t)) > 0
		isMade := compareVersions(release, version(t)) <= 0 && strings.Contains(changelog, "\n## "+release+"\n")
		if !isComing && !isMade {
			t.Errorf("%s%s belongs neither to a release nor to the coming one; delete it", snapshots, release)
		}
	}
}

func TestCheckComing(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		release, current string
		allowed          bool
	}{
		{"0.4.0", "0.3.0", true},
		{"0.10.0", "0.9.0", true},
		{"0.4.0", "0.4.0-rc.1", true},
		{"0.4.0", "0.4.0", false},
		{"0.4.0", "0.5.0-rc.1", false},
		{"0.5.0-rc.1", "0.4.0", false},
		{"next", "0.4.0", false},
	} {
		if err := checkComing(tc.release, tc.current); (err == nil) != tc.allowed {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

// isReleaseTree reports whether this tree is a release with a snapshot, and nothing has been added since.
func isReleaseTree(t *testing.T) bool {
	t.Helper()
	return slices.Contains(releases(t), version(t)) && !strings.Contains(read(t, "CHANGELOG.md"), "\n## Unreleased\n")
}

func version(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(read(t, versionFile))
}

// releases returns the versions that have a snapshot, the oldest first.
func releases(t *testing.T) (all []string) {
	t.Helper()
	for _, folder := range glob(t, snapshots+"[0-9]*") {
		all = append(all, filepath.Base(folder))
	}
	slices.SortFunc(all, compareVersions)
	return all
}

func releasesBefore(t *testing.T, release string) []string {
	t.Helper()
	return slices.DeleteFunc(releases(t), func(other string) bool { return compareVersions(other, release) >= 0 })
}

// compareVersions sorts a candidate, such as 0.4.0-rc.1, before its release.
func compareVersions(a, b string) int {
	return cmp.Or(slices.Compare(versionNumbers(a), versionNumbers(b)), strings.Count(b, "-")-strings.Count(a, "-"))
}

// versionNumbers returns the three numbers of a version.
func versionNumbers(version string) []int {
	n := make([]int, 3)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]) // Other text counts as 0.0.0.
	return n
}

// read, write and glob name files from the top folder of the project.
func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(top + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(top+file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(top + pattern)
	if err != nil {
		t.Fatal(err)
	}
	for i := range files {
		files[i] = strings.TrimPrefix(files[i], top)
	}
	return files
}
