// This file is "bench width": what each command and page costs as the cluster grows. It starts a stage for each size,
// and makes a table of their figures. widthrows.go lists what is measured.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// These first arguments choose the bench width, and the stage that it starts for each size.
const (
	widthName = "width"
	stageName = "width-stage"
)

// size is that of a cluster.
type size struct{ Nodes, Services int }

func (s size) String() string { return fmt.Sprintf("%d×%d", s.Nodes, s.Services) }

// parseSizes reads a list such as "2x10,16x100".
func parseSizes(list string) (sizes []size, err error) {
	for word := range strings.SplitSeq(list, ",") {
		var s size
		_, err := fmt.Sscanf(word+"\n", "%dx%d\n", &s.Nodes, &s.Services)
		if err != nil || s.Nodes < 2 || s.Nodes > maxNodes || s.Services < 1 || s.Services > maxServices {
			return nil, fmt.Errorf("the size %q is not NODESxSERVICES, from 2x1 to %dx%d", word, maxNodes, maxServices)
		}
		sizes = append(sizes, s)
	}
	return sizes, nil
}

// order is what a stage is to measure.
type order struct {
	Size   size
	Seed   uint64
	Rounds int
	// Rows is a regular expression for their names.
	Rows *regexp.Regexp
	// Limit is the processor time after which a command is ended.
	Limit time.Duration
	Peer  bool
	// Haobox is our binary. Keep is a folder for the inputs, outputs and logs, or "".
	Haobox, Keep string
}

// figure is what a row has cost at one size.
type figure struct {
	// Millis is the median processor time, and PeakMiB the median peak memory.
	Millis, PeakMiB float64
	// Over says that the command was ended at the limit, which Millis then is.
	Over bool
	// Fault says why there is no figure.
	Fault string
}

func (f figure) String() string {
	switch {
	case f.Fault != "":
		return "fails"
	case f.Over:
		return fmt.Sprintf(">%.0f", f.Millis)
	}
	return fmt.Sprintf("%.0f/%.0f", f.Millis, f.PeakMiB)
}

// ratio returns how many times as much f costs as base. With a figure that is only a bound, so is the ratio.
func (f figure) ratio(base figure) string {
	unknown := f.Fault != "" || base.Fault != "" || f.Over && base.Over || base.Millis == 0
	if unknown {
		return "-"
	}
	text := fmt.Sprintf("%.1f×", f.Millis/base.Millis)
	if f.Over {
		return ">" + text
	} else if base.Over {
		return "<" + text
	}
	return text
}

// figures has those of one size, by the name of their row or peer.
type figures map[string]figure

// width is the bench.
func width(w io.Writer, args []string) error {
	o := order{Rows: new(regexp.Regexp)}
	fs := flag.NewFlagSet("bench width", flag.ContinueOnError)
	fs.IntVar(&o.Rounds, "n", 3, "rounds of each row")
	fs.Uint64Var(&o.Seed, "seed", uint64(rand.Uint32()), "seed of the inputs")
	fs.TextVar(o.Rows, "rows", regexp.MustCompile(""), "regular expression for the names of the rows")
	fs.DurationVar(&o.Limit, "limit", 10*time.Second, "processor time after which a command is ended")
	fs.BoolVar(&o.Peer, "peer", true, "measure Pacemaker too")
	fs.StringVar(&o.Haobox, "haobox", "bin/haobox", "our binary")
	fs.StringVar(&o.Keep, "keep", "", "folder for the inputs, outputs and logs")
	list := fs.String("sizes", "2x10,16x100,16x1000", "nodes and services")
	if err := fs.Parse(args); err != nil {
		return err
	}
	o.Limit = o.Limit.Truncate(time.Second) // The kernel takes whole seconds.
	sizes, err := parseSizes(*list)
	if err != nil {
		return err
	}
	var rows []row
	for _, p := range phases() {
		rows = append(rows, p.selected(o.Rows)...)
	}
	switch {
	case fs.NArg() > 0:
		return fmt.Errorf("%s takes no argument %q", widthName, fs.Arg(0))
	case o.Rounds < 1 || o.Limit < time.Second:
		return errors.New("it takes at least one round, and a limit of at least 1s")
	case len(rows) == 0:
		return fmt.Errorf("the name of no row matches %q", o.Rows)
	case os.Geteuid() != 0:
		return errors.New("not root: namespaces need it")
	}
	began := time.Now()
	fmt.Fprintf(w, "Seed %d.\n", o.Seed)
	all := make([]figures, len(sizes))
	for i, s := range sizes {
		o.Size = s
		all[i], err = o.carryOut()
		if err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
	}
	faults := widthTable(w, rows, sizes, all)
	fmt.Fprintf(w, "\nProcessor time in ms / peak memory in MiB, medians of %d. Seed %d. %.0f s in all.\n", o.Rounds,
		o.Seed, time.Since(began).Seconds())
	return faults
}

// carryOut runs a stage in namespaces of its own. All its processes and mounts end with it.
func (o order) carryOut() (f figures, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if o.Keep != "" {
		o.Keep = filepath.Join(o.Keep, fmt.Sprintf("%dx%d", o.Size.Nodes, o.Size.Services))
	}
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	res, err := proc.Runner{}.Run(context.Background(), platform.Cmd{
		Path: self, Args: []string{"bench", stageName, string(text)}, Stdout: &out, Stderr: os.Stderr, Private: true,
	})
	if err != nil {
		return nil, err
	}
	if !res.OK() {
		return nil, errors.New("the stage has failed")
	}
	err = json.Unmarshal(out.Bytes(), &f)
	return f, err
}

// widthTable prints the figures, of which all has those of each size. It returns why some are missing.
func widthTable(w io.Writer, rows []row, sizes []size, all []figures) error {
	fmt.Fprint(w, "\n| nodes × services |")
	for _, s := range sizes {
		fmt.Fprintf(w, " %v |", s)
	}
	fmt.Fprintf(w, " last step | peer | peer to ours |\n|---|%s--:|---|--:|\n", strings.Repeat("--:|", len(sizes)))
	var faults []error
	cells := func(name string) (texts []string) {
		for i, f := range all {
			texts = append(texts, f[name].String())
			if f[name].Fault != "" {
				faults = append(faults, fmt.Errorf("%s at %v: %s", name, sizes[i], f[name].Fault))
			}
		}
		return texts
	}
	last := all[len(all)-1]
	for _, r := range rows {
		step, peer, gains := "-", "", []string(nil)
		if len(all) > 1 {
			step = last[r.name].ratio(all[len(all)-2][r.name])
		}
		ours := cells(r.name)
		if r.peer != nil && slices.ContainsFunc(all, func(f figures) bool { return f[r.peer.name] != figure{} }) {
			peer = r.peer.name + " " + strings.Join(cells(r.peer.name), ", ")
			for _, f := range all {
				gains = append(gains, f[r.peer.name].ratio(f[r.name]))
			}
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s |\n", r.name, strings.Join(ours, " | "), step, peer,
			strings.Join(gains, ", "))
	}
	return errors.Join(faults...)
}
