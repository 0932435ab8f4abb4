package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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

// ended returns the events of a test that prints a line and ends with the action.
func ended(test, action, line string) string {
	return fmt.Sprintf(`{"Action":"output","Package":"p","Test":%[1]q,"Output":"    a_test.go:7: %[3]s\n"}
{"Action":%[2]q,"Package":"p","Test":%[1]q}
`, test, action, line)
}

func TestCheck(t *testing.T) {
	t.Parallel()
	other, pass := ended("TestA", "pass", ""), ended("TestB", "pass", "")
	skip := func(reason string) string { return other + ended("TestB", "skip", reason) }
	for _, tc := range []struct {
		name, race, kernel string
		partial, accepted  bool
		says               string
	}{
		{name: "no skip", race: other, kernel: other, accepted: true},
		{name: "a package without tests", race: other + `{"Action":"skip","Package":"q"}`, kernel: other,
			accepted: true},
		{name: "feature is there in another stage", race: skip("kernel lacks softdog: ENODEV"), kernel: pass,
			accepted: true, says: "skip in race, passed in kernel: kernel lacks softdog: ENODEV\n\tp.TestB\n"},
		{name: "feature is nowhere", race: skip("kernel lacks softdog: ENODEV"), kernel: other,
			says: "passed in no stage"},
		{name: "feature is known to be absent", race: skip("kernel lacks zvm_iucv: ENODEV"), kernel: other,
			accepted: true, says: "no stage has zvm_iucv"},
		{name: "feature is known to be absent, and another is missing here",
			race: skip("kernel lacks af_iucv: EAFNOSUPPORT"), kernel: skip("kernel lacks zvm_iucv: ENODEV"),
			accepted: true, says: "no stage has zvm_iucv"},
		{name: "free text", race: skip("I do not feel like it"), kernel: pass, says: "no reason"},
		{name: "no why", race: skip("kernel lacks softdog: "), kernel: pass, says: "no reason"},
		{name: "short", race: pass, kernel: skip("short: a million rounds"), accepted: true, says: "passed in race"},
		{name: "never outside of a guest", race: other, kernel: skip("guest: no netlink"), says: "passed in no stage"},
		{name: "a stage ran nothing", race: other, says: "kernel.json: 0 tests have passed"},
		{name: "a failure", race: other + ended("TestB", "fail", ""), kernel: pass, says: "with 1 failures"},
		{name: "a test never ends", race: other + `{"Action":"fail","Package":"p"}`, kernel: pass,
			says: "with 1 failures"},
		{name: "a file is cut off", race: other + `{"Action":"sk`, kernel: pass, says: "unexpected EOF"},
		{name: "partial, a feature may wait", race: skip("kernel lacks softdog: ENODEV"), kernel: other,
			partial: true, accepted: true, says: `left to "make nightly"`},
		{name: "partial, no why", race: skip("kernel lacks softdog: "), kernel: other, partial: true,
			says: "no reason"},
		{name: "partial, another reason", race: skip("short: slow"), kernel: other, partial: true,
			says: "passed in no stage"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var files []string
			for name, events := range map[string]string{"race.json": tc.race, "kernel.json": tc.kernel} {
				file := filepath.Join(t.TempDir(), name)
				if err := os.WriteFile(file, []byte(events), 0o644); err != nil {
					t.Fatal(err)
				}
				files = append(files, file)
			}
			var w strings.Builder
			err := check(&w, files, features("# comment\nzvm_iucv needs z/VM\n"), tc.partial)
			said := fmt.Sprint(w.String(), err)
			if (err == nil) != tc.accepted || !strings.Contains(said, tc.says) {
				t.Errorf("accepted should be %v, and the output contain %q:\n%s", tc.accepted, tc.says, said)
			}
		})
	}
}
