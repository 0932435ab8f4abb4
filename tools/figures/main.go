// Figures prints how large haobox is and what an agent costs to start: the table
// of docs/adr/0040. Run it in the root of a checkout, usually as "make figures".
//
//	figures [-complex] [BINARY]
package main

import (
	"bytes"
	"flag"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fzipp/gocyclo"
)

const (
	maxComplexity = 15
	rounds        = 301 // starts of each program; odd, so that the median is one of them
)

func main() {
	list := flag.Bool("complex", false, "also list the functions that are too complex")
	flag.Parse()
	err := sources(*list)
	if err == nil && flag.NArg() > 0 {
		err = starts(flag.Arg(0))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func row(name, format string, args ...any) {
	fmt.Printf("%-38s %s\n", name, fmt.Sprintf(format, args...))
}

// sources counts the Go files that git tracks. Lines include comments and blank lines.
func sources(list bool) error {
	names, err := exec.Command("git", "ls-files", "*.go").Output()
	if err != nil {
		return fmt.Errorf("list the sources with git: %w", err)
	}
	var lines, toolLines int
	var functions gocyclo.Stats
	packages, positions := map[string]bool{}, token.NewFileSet()
	for _, name := range strings.Fields(string(names)) {
		tool := strings.HasPrefix(name, "tools/")
		if !tool && !strings.Contains(name, "testdata/") {
			packages[filepath.Dir(name)] = true
		}
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, 0)
		if err != nil {
			return err
		}
		n := positions.File(file.Pos()).LineCount()
		if tool {
			toolLines += n
			continue
		}
		lines += n
		functions = gocyclo.AnalyzeASTFile(file, positions, functions)
	}
	over := functions.SortAndFilter(-1, maxComplexity)
	row("lines of Go without tests", "%d, and %d in tools", lines, toolLines)
	row("packages", "%d", len(packages))
	row(fmt.Sprint("functions with complexity above ", maxComplexity), "%.2f %% (%d of %d)", 100*float64(len(over))/float64(len(functions)), len(over), len(functions))
	if list {
		for _, f := range over {
			fmt.Println(f)
		}
	}
	return nil
}

// A program is started many times. It has the cost of each start.
type program struct {
	name   string
	path   string
	argv   []string
	cpu    []time.Duration
	faults []int64
}

func (p *program) start() error {
	cmd := &exec.Cmd{Path: p.path, Args: p.argv}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run %s: %w", p.name, err)
	}
	p.cpu = append(p.cpu, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
	p.faults = append(p.faults, cmd.ProcessState.SysUsage().(*syscall.Rusage).Minflt)
	return nil
}

// starts runs an agent in turn with Go programs that do nothing. Those that import
// libraries show the least that any agent with these libraries can cost.
func starts(binary string) error {
	info, err := os.Stat(binary)
	if err != nil {
		return err
	}
	row("binary", "%.2f MB", float64(info.Size())/1e6)
	dir, err := os.MkdirTemp("", "figures")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var programs []*program
	libraries := []string{"crypto/tls", "net/http", "github.com/urfave/cli/v2"}
	for i, name := range []string{"a bare Go program", "the same with crypto/tls", "... and net/http", "... and urfave/cli"} {
		out := filepath.Join(dir, fmt.Sprint("empty", i))
		if err := buildEmpty(out, libraries[:i]); err != nil {
			return err
		}
		programs = append(programs, &program{name: name, path: out})
	}
	programs = append(programs, &program{name: "fence_zvmip -o metadata", path: binary, argv: []string{"fence_zvmip", "-o", "metadata"}})
	for range rounds {
		for _, p := range programs {
			if err := p.start(); err != nil {
				return err
			}
		}
	}
	bare := median(programs[0].cpu).Seconds()
	for _, p := range programs {
		cpu := median(p.cpu).Seconds()
		row("start of "+p.name, "%.2f x (%.2f ms of CPU, %d page faults)", cpu/bare, 1000*cpu, median(p.faults))
	}
	return nil
}

// buildEmpty builds a program that only imports packages.
func buildEmpty(out string, imports []string) error {
	source := bytes.NewBufferString("package main\n")
	for _, name := range imports {
		fmt.Fprintf(source, "import _ %q\n", name)
	}
	source.WriteString("func main() {}\n")
	if err := os.WriteFile(out+".go", source.Bytes(), 0o600); err != nil {
		return err
	}
	if text, err := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", out, out+".go").CombinedOutput(); err != nil {
		return fmt.Errorf("build an empty program: %w: %s", err, text)
	}
	return nil
}

func median[T ~int64](values []T) T { return slices.Sorted(slices.Values(values))[len(values)/2] }
