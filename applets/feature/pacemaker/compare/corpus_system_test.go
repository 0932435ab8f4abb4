//go:build linux && system

package compare

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

var checkAll = flag.Bool("all", false, "check every real cluster of Pacemaker's tests, and compare the speed")

// specimen is one of the CIBs that Pacemaker tests its scheduler with.
type specimen struct {
	name     string
	size     int
	cib      *cib.CIB
	imported *convert.Result
	// real says that it was saved from a running cluster that has neither bundles nor remote nodes.
	real bool
}

// imports reports whether nothing is refused but a lack of fencing.
func (s specimen) imports() bool {
	return !slices.ContainsFunc(s.imported.Rows, func(r convert.Row) bool {
		return r.Verdict == convert.Refused && !r.Fencing
	})
}

// corpus imports all CIBs, and returns those that can be read, the largest first.
func corpus(t *testing.T) (all []specimen) {
	fetch := exec.CommandContext(t.Context(), "../../../../tools/pacemaker-cibs")
	fetch.Stderr = os.Stderr
	files := must(filepath.Glob(strings.TrimSpace(string(must(fetch.Output())(t))) + "/*.xml"))(t)
	for _, file := range files {
		text := must(os.ReadFile(file))(t)
		c, err := cib.Parse(filepath.Base(file), text)
		if err != nil {
			t.Log(err)
			continue
		}
		has := func(word string) bool { return strings.Contains(string(text), word) }
		all = append(all, specimen{
			name: strings.TrimSuffix(filepath.Base(file), ".xml"), size: len(text), cib: c,
			imported: convert.Import(c, convert.Options{}),
			real: has("dc-version") && has("lrm_rsc_op") && !has("<bundle") &&
				!has(`type="remote"`) && !has("remote-node"),
		})
	}
	if len(all) < 750 || len(all) < len(files)*99/100 {
		t.Fatalf("only %d of %d files can be read", len(all), len(files))
	}
	slices.SortStableFunc(all, func(a, b specimen) int { return cmp.Compare(b.size, a.size) })
	return all
}

// TestCorpus imports the CIBs of Debian's source package of Pacemaker. docs/reference/benchmarks.md quotes a count
// that it logs.
func TestCorpus(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "apt-get and crm_simulate")
	all := corpus(t)
	var importing, real, realImporting []specimen
	for _, s := range all {
		for _, row := range s.imported.Rows {
			if strings.Contains(row.Text, "the import does not support it") {
				t.Errorf("%s: %s", s.name, row)
			}
		}
		if s.real {
			real = append(real, s)
		}
		if s.imports() {
			importing = append(importing, s)
		}
		if s.imports() && s.real {
			realImporting = append(realImporting, s)
		}
	}
	t.Logf("%d files, of which %d import; %d real clusters, of which %d import",
		len(all), len(importing), len(real), len(realImporting))
	if len(realImporting) < len(real)*85/100 {
		t.Error("too few real clusters import")
	}
	if *checkAll {
		checkEach(t, real, realImporting, importing[:10])
		return
	}
	// These have a role with its group, a clone that others need, a threshold, and an order on a number of instances.
	for _, name := range []string{"promoted-dependent-ban", "migrate-start", "bug-5028", "clone_min_start_two"} {
		s := all[slices.IndexFunc(all, func(s specimen) bool { return s.name == name })]
		if report := must(check(t.Context(), host.Env(), s.cib, s.imported, question.lasts))(t); moved(report) {
			t.Errorf("%s:\n%s", name, report.Text())
		}
	}
}

// checkEach checks the real clusters that import, and compares the speed on the largest files.
func checkEach(t *testing.T, real, importing, largest []specimen) {
	reports := map[string]*Report{}
	check := func(s specimen) *Report {
		if _, done := reports[s.name]; !done {
			report, err := Check(t.Context(), host.Env(), s.cib, s.imported)
			if err != nil {
				t.Logf("%s: %v", s.name, err)
				report = nil
			}
			reports[s.name] = report
		}
		return reports[s.name]
	}
	for _, s := range largest {
		if r := check(s); r != nil {
			t.Logf("%s, %d kB, %d questions: crm_simulate %v, haobox %v, %.0f times faster", s.name, s.size/1000,
				len(r.Answers), r.Pacemaker.Round(time.Millisecond), r.Haobox.Round(time.Millisecond),
				r.Pacemaker.Seconds()/r.Haobox.Seconds())
		}
	}
	clean := 0
	for _, s := range importing {
		switch r := check(s); {
		case r == nil:
			continue
		case !r.Clean():
			t.Logf("%s: %d of %d answers differ", s.name, r.Count(Different), len(r.Answers))
		default:
			clean++
		}
	}
	t.Logf("%d of %d real clusters have a clean check", clean, len(real))
	if clean < len(real)*80/100 {
		t.Error("fewer than 80 % are clean")
	}
}
