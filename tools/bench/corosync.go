package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"text/tabwriter"
)

// corosyncName is the word on the command line that selects the benchmarks of the corosync client.
const corosyncName = "corosync"

// corosyncLimit is the -timeout of go test for these benchmarks, which take about half a minute.
const corosyncLimit = "5m"

// corosyncBench runs two benchmarks of platform/corosync against real daemons, and prints their figures. BesideC
// builds a C program, and compares our calls and round trips with those of corosync's C libraries. Memory measures
// what a connection costs.
func corosyncBench(w io.Writer) error {
	cmd := exec.Command("go", "test", "-tags", "system", "-run", "^$", "-bench", "^Benchmark(BesideC|Memory)$",
		"-benchtime", "1x", "-timeout", corosyncLimit, "./platform/corosync")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, out.String())
	}
	rows := benchRows(out.String())
	if len(rows) == 0 {
		return fmt.Errorf("%s printed no figures:\n%s", strings.Join(cmd.Args, " "), out.String())
	}
	fmt.Fprintln(w, "\ncorosync: medians beside the C libraries on the same daemon; memory of a connection")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		fmt.Fprintln(t, r.name+"\t"+strings.Join(r.figures, "\t"))
	}
	return t.Flush()
}

// benchRow is the result of one benchmark. Each figure is a number with its unit.
type benchRow struct {
	name    string
	figures []string
}

// benchRows reads the output of go test. The line of a benchmark has its name, how often it ran, and then pairs of a
// number and a unit.
func benchRows(text string) (rows []benchRow) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		hasFigures := len(fields) >= 4 && len(fields)%2 == 0
		if !hasFigures || !strings.HasPrefix(fields[0], "Benchmark") {
			continue
		}
		name := strings.TrimPrefix(fields[0], "Benchmark")
		if i := strings.LastIndexByte(name, '-'); i > 0 {
			name = name[:i] // This drops the suffix with GOMAXPROCS.
		}
		r := benchRow{name: name}
		for i := 2; i < len(fields); i += 2 {
			// The benchmarks report their own metrics. ns/op is only the time of the whole single run.
			if fields[i+1] != "ns/op" {
				r.figures = append(r.figures, fields[i]+" "+fields[i+1])
			}
		}
		rows = append(rows, r)
	}
	return rows
}
