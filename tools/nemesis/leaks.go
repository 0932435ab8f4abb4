// This file looks for leaks. With -k, one node gets no faults. After each round, the nemesis samples the memory,
// descriptors and goroutines of its daemons. At the end of the run, none of them may have grown.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// usageScript prints what the daemons of a node use, in lines of the form "DAEMON MEASURE NUMBER".
const usageScript = `for d in fenced rgmanager qdiskd agents; do
	p=$(systemctl show -P MainPID haobox-$d); [ $p != 0 ] || continue
	echo $d pid $p
	echo $d descriptors $(ls /proc/$p/fd | wc -l)
	echo $d memory $(awk '/^RssAnon/ {print $2}' /proc/$p/status)
	echo $d goroutines $(curl -sf --unix-socket /run/haobox/$d.sock http://localhost/v1/goroutines)
done`

// minSamples is the number of rounds that a verdict needs: five in each quarter of the run.
const minSamples = 20

// allowedGrowth is by how much each measure may rise. Our choice: a few requests may be under way, and Go's heap
// varies by some MiB between two collections. Memory is in KiB.
var allowedGrowth = map[string]int{"descriptors": 2, "goroutines": 4, "memory": 4096}

// A usage has the samples of one node, one for each round, by keys such as "fenced memory".
type usage map[string][]int

// add takes the output of usageScript.
func (u usage) add(text string) error {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 3 {
			return fmt.Errorf("%q is not a sample", strings.TrimSpace(line))
		}
		n, err := strconv.Atoi(f[2])
		if err != nil {
			return err
		}
		key := f[0] + " " + f[1]
		u[key] = append(u[key], n)
	}
	return nil
}

// checkGrowth returns a line for each measure, and whether all of them have stayed flat. It compares the medians of
// the second and the last quarter of the run, because caches and histories fill up during the first. A daemon that was
// restarted proves nothing, and neither does a short run.
func (u usage) checkGrowth() (lines []string, flat bool) {
	if len(u) == 0 {
		return []string{"nothing was measured"}, false
	}
	flat = true
	fail := func(line string) { lines, flat = append(lines, line), false }
	for _, key := range slices.Sorted(maps.Keys(u)) {
		daemon, measure, _ := strings.Cut(key, " ")
		samples, quarter := u[key], len(u[key])/4
		switch {
		case measure == "pid":
			if slices.Min(samples) != slices.Max(samples) {
				fail(daemon + " was restarted")
			}
		case len(samples) < minSamples:
			fail(fmt.Sprintf("%s: %d samples are too few; it takes %d", key, len(samples), minSamples))
		default:
			early, late := median(samples[quarter:2*quarter]), median(samples[len(samples)-quarter:])
			if late-early > allowedGrowth[measure] {
				fail(fmt.Sprintf("%s: GROWS from %d to %d", key, early, late))
			} else {
				lines = append(lines, fmt.Sprintf("%s: from %d to %d", key, early, late))
			}
		}
	}
	return lines, flat
}

func median(samples []int) int { return slices.Sorted(slices.Values(samples))[len(samples)/2] }
