package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReader(t *testing.T) {
	t.Parallel()
	stream := `not an event
{"Action":"start","Package":"p"}
{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestA","Output":"=== RUN   TestA\n"}
{"Action":"output","Package":"p","Test":"TestA","Output":"    a_test.go:3: why: it broke\n"}
{"Action":"fail","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestB","Output":"    b_test.go:7: kernel lacks sch_netem: no such file\n"}
{"Action":"output","Package":"p","Test":"TestB","Output":"--- SKIP: TestB (0.00s)\n"}
{"Action":"skip","Package":"p","Test":"TestB"}
{"Action":"output","Package":"p","Test":"TestC","Output":"panic: oh\n"}
{"Action":"output","Package":"p","Output":"FAIL\tp\t0.1s\n"}
{"Action":"fail","Package":"p"}
{"Action":"pass","Package":"q","Test":"TestQ"}
{"Action":"output","Package":"q","Output":"PASS\n"}
{"Action":"output","Package":"q","Output":"ok  \tq\t0.1s\n"}
{"Action":"pass","Package":"q"}
`
	var w bytes.Buffer
	results, err := read(&w, "race", strings.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	got := count(results)
	if want := (totals{passed: 1, failed: 2, skipped: 1}); got != want {
		t.Errorf("totals: got %v, want %v", got, want)
	}
	for _, want := range []string{"not an event\n", "why: it broke\n", "panic: oh\n", "FAIL\tp\t0.1s\n",
		"ok  \tq\t0.1s\n"} {
		if !strings.Contains(w.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, w.String())
		}
	}
	if strings.Contains(w.String(), "PASS") {
		t.Errorf("output has the bare verdict:\n%s", w.String())
	}
	for _, res := range results {
		if res.Test == "TestB" && res.Reason != "kernel lacks sch_netem: no such file" {
			t.Errorf("reason of TestB: %q", res.Reason)
		}
	}
}

// faulty is a package of real tests. Each has its fault only the first time it runs.
const faulty = `package faulty

import (
	"os"
	"testing"
)

// timeOut does what platformtest.TimedOut does.
func timeOut(t *testing.T) {
	if !t.Failed() {
		t.Attr("failure", "timeout")
	}
	t.Fatal("timed out")
}

func TestFault(t *testing.T) {
	fault := os.Getenv("FAULT")
	if first := os.Mkdir(fault, 0o755) == nil; !first && fault != "always" {
		t.Run("sub", func(*testing.T) {})
		return
	}
	switch fault {
	case "timeout", "always":
		timeOut(t)
	case "sub":
		t.Run("sub", timeOut)
	case "sibling":
		t.Run("sub", timeOut)
		t.Run("other", func(t *testing.T) { t.Error("wrong") })
	case "parent":
		t.Run("sub", timeOut)
		t.Error("wrong")
	case "error":
		t.Error("wrong")
	case "error-first":
		t.Error("wrong")
		timeOut(t)
	case "race":
		defer os.Stderr.WriteString("WARNING: DATA RACE\n")
		timeOut(t)
	case "panic":
		defer panic("oh")
		timeOut(t)
	case "safety":
		defer t.Error("safety rule 3 is broken")
		timeOut(t)
	}
}
`

// Only a time-out gets a second try, and only one.
func TestRun_Again(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module faulty\ngo 1.26\n", "faulty_test.go": faulty} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	for fault, forgiven := range map[string]bool{
		"timeout": true, "sub": true,
		"always": false, "sibling": false, "parent": false,
		"error": false, "error-first": false, "race": false, "panic": false, "safety": false,
	} {
		t.Run(fault, func(t *testing.T) {
			t.Setenv("FAULT", fault)
			out := filepath.Join(t.TempDir(), "out.json")
			code, err := run(io.Discard,
				[]string{"-stage", "race", "-out", out, "--", "go", "test", "-json", "-count=1", "./..."})
			if (code == 0) != forgiven || err != nil {
				t.Errorf("status %d, %v; forgiven should be %v", code, err, forgiven)
			}
			var w bytes.Buffer
			if code, err := report(&w, []string{out}, ""); (code == 0) != forgiven || err != nil {
				t.Errorf("the report has status %d, %v:\n%s", code, err, &w)
			}
			if got := strings.Contains(w.String(),
				"unsteady in race, passed after a time-out: faulty.TestFault"); got != forgiven {
				t.Errorf("unsteady is %v:\n%s", got, &w)
			}
		})
	}
}

func TestReason(t *testing.T) {
	t.Parallel()
	cases := []struct{ name, output, want string }{
		{"own test", "=== RUN   TestA\n    a_test.go:3: short: slow\n--- SKIP: TestA (0.00s)\n", "short: slow"},
		{"script", "    testscript.go:5: guest: no bash\n    testscript.go:9: # a: comment\n" +
			"        > [!exec:bash] skip 'guest: no bash'\n", "guest: no bash"},
		{"free text", "    a_test.go:3: first\n    a_test.go:4: not today\n", "not today"},
		{"none", "=== RUN   TestA\n", ""},
	}
	for _, tc := range cases {
		if got := reason([]string{tc.output}); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestReport(t *testing.T) {
	t.Parallel()
	const skip = `{"Stage":"race","Package":"p","Test":"TestB","Action":"skip","Reason":`
	const pass = `{"Stage":"kernel","Package":"p","Test":"TestB","Action":"pass"}`
	const other = `{"Stage":"race","Package":"p","Test":"TestA","Action":"pass"}`
	cases := []struct {
		name    string
		results string
		want    int
		says    string
	}{
		{"no skip", other, 0, "tests: 1 passed, 0 failed, 0 skipped\n"},
		{"feature is there in another stage", skip + `"kernel lacks softdog: ENODEV"},` + pass, 0, "passed in kernel"},
		{"feature is nowhere", skip + `"kernel lacks softdog: ENODEV"},` + other, 1, "passed in no stage"},
		{"feature is known to be absent", skip + `"kernel lacks zvm_iucv: ENODEV"},` + other, 0,
			"no stage has zvm_iucv"},
		{"feature is known to be absent, and another is missing here", skip + `"kernel lacks zvm_iucv: ENODEV"},` +
			`{"Stage":"race","Package":"p","Test":"TestB","Action":"skip","Reason":"kernel lacks af_iucv: ` +
			`EAFNOSUPPORT"},` + other, 0, "no stage has zvm_iucv"},
		{"free text", skip + `"I do not feel like it"},` + pass, 1, "no reason"},
		{"no why", skip + `"kernel lacks softdog: "},` + pass, 1, "no reason"},
		{"short", skip + `"short: a million rounds"},` + pass, 0, "passed in kernel"},
		{"never outside of a guest", skip + `"guest: no netlink"},` + other, 1, "passed in no stage"},
		{"nothing ran", skip + `"short: all"}`, 1, "tests: 0 passed"},
		{"a failure", other + `,{"Action":"fail"}`, 1, "1 failed"},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "r.json")
			if err := os.WriteFile(file, []byte("["+tc.results+"]"), 0o644); err != nil {
				t.Fatal(err)
			}
			var w bytes.Buffer
			got, err := report(&w, []string{file}, "# comment\nzvm_iucv needs z/VM\n")
			if err != nil {
				t.Fatal(err)
			}
			if got != tc.want || !strings.Contains(w.String(), tc.says) {
				t.Errorf("status %d, want %d; output must contain %q:\n%s", got, tc.want, tc.says, w.String())
			}
		})
	}
}

// TestReport_Partial: only a missing feature of the kernel may wait for the second tier.
func TestReport_Partial(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]int{
		"kernel lacks softdog: ENODEV": 0, "kernel lacks softdog: ": 1, "short: slow": 1, "guest: no ip": 1, "no": 1,
	} {
		file := filepath.Join(t.TempDir(), "r.json")
		err := write(file, []result{{Test: "TestA", Action: "pass"}, {Test: "TestB", Action: "skip", Reason: reason}})
		if err != nil {
			t.Fatal(err)
		}
		var w bytes.Buffer
		got, err := report(&w, []string{"-partial", file}, "")
		if err != nil || got != want || !strings.Contains(w.String(), "TestB") {
			t.Errorf("%q: status %d, %v; want %d, and the skip listed:\n%s", reason, got, err, want, &w)
		}
	}
}
