//go:build system

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sample = `package p

func Clamp(n int, on bool) int {
	if on && n > 9 {
		n = 9
	}
	return n
}

func Sum(n int) (sum int) {
	for i := 0; i != n; i++ {
		sum = sum + i
	}
	return sum
}
`

const sampleTest = `package p

import "testing"

func TestClamp(t *testing.T) {
	if Clamp(9, true) != 9 || Clamp(10, true) != 9 || Clamp(8, true) != 8 {
		t.Fail()
	}
}

func TestSum(t *testing.T) {
	if Sum(3) != 3 {
		t.Fail()
	}
}
`

// TestMutate runs the real gremlins on a small module whose tests have a gap.
func TestMutate(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755),
			os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	const list = "tools/mutate/lists/p.txt"
	const harmless = "p/p.go\n\tClamp: n > 9 => >= // 9 stays 9\n"
	write("go.mod", "module m\n\ngo 1.26\n")
	write("p/p.go", sample)
	write("p/p_test.go", sampleTest)
	write(list, harmless+"\tClamp: n = 9 => nothing // not true\n")
	var out strings.Builder
	o := options{cache: t.TempDir(), workers: 2}
	if err := mutate(t.Context(), &out, nil, o); !errors.Is(err, errSurvivors) {
		t.Errorf("with a survivor: %v", err)
	}
	want := `p/p.go:4: not reached: Clamp: on => true
p/p.go:11: hung: Sum: i++ => --
p/p.go: stale: Clamp: n = 9 => nothing
p/p.go: 11 mutants, 8 killed, 1 hung, 1 harmless, 1 survived
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
	write("p/p.go", "// The lines move.\n"+sample)
	write("p/p_test.go", strings.Replace(sampleTest, "if Clamp", "if Clamp(10, false) != 10 || Clamp", 1))
	write(list, harmless)
	if err := mutate(t.Context(), &out, []string{"p"}, o); err != nil {
		t.Errorf("without a survivor: %v\n%s", err, &out)
	}
	// A resumed run trusts a kill only while its test exists, and a spent budget is no pass.
	before, _, _ := strings.Cut(sampleTest, "func TestSum")
	write("p/p_test.go", before+"func TestA(*testing.T) { Sum(3) }\nfunc TestB(*testing.T) { Sum(3) }\n")
	o.resume, o.budget = true, 1
	out.Reset()
	err := mutate(t.Context(), &out, nil, o)
	if !errors.Is(err, errSurvivors) || !strings.Contains(out.String(), "undecided: Sum: sum + i => -") {
		t.Errorf("resumed with weaker tests: %v\n%s", err, &out)
	}
	write("q/q.go", sample)
	err = mutate(t.Context(), &out, []string{"q"}, o)
	if err == nil || !strings.Contains(err.Error(), "has no tests") {
		t.Errorf("without tests: %v", err)
	}
}
