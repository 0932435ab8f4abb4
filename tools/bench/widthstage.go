// This file is the stage of the bench width: process 1 of namespaces in which /etc and /var are copies, and no network
// leads outside. It writes the inputs of one size, and measures the rows.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/sandbox"
)

const (
	// stageDir is the working folder of all commands. It is in memory, and every system has such a place.
	stageDir = "/mnt"
	// keptDir has the inputs, outputs and logs.
	keptDir = stageDir + "/files"
)

// initScript only notes that it runs.
const initScript = `#!/bin/sh
state=/run/${0##*/}.on
case $1 in
start) : >"$state" ;;
stop) [ ! -e "$state" ] || rm "$state" ;;
status) [ -e "$state" ] || exit 3 ;;
esac
`

// stage measures one size.
type stage struct {
	order
	input input
	// nodes has a process ID for each running node, by which its namespaces are entered. n1 is the first.
	nodes []int
	// daemons are those whose processor time counts, by name.
	daemons map[string]*exec.Cmd
	console console
}

// widthStage carries out an order, which text has as JSON, and writes the figures as JSON.
func widthStage(w io.Writer, text string) error {
	s := &stage{daemons: map[string]*exec.Cmd{}}
	if err := json.Unmarshal([]byte(text), &s.order); err != nil {
		return err
	}
	s.input = newInput(s.Size, s.Seed)
	if err := s.build(); err != nil {
		return err
	}
	all := figures{}
	var broken error // A cluster that does not start is not tried again.
	for _, p := range phases() {
		rows := p.selected(s.Rows)
		if len(rows) == 0 {
			continue
		}
		if p.live && s.nodes == nil && broken == nil {
			broken = s.startCluster()
		}
		unready := broken
		if unready == nil && p.prepare != nil {
			unready = p.prepare(s)
		}
		for _, r := range rows {
			if unready != nil {
				all[r.name] = figure{Fault: unready.Error()}
			} else {
				all[r.name] = s.figureOf(r, p.live)
			}
			if s.Peer && r.peer != nil && all[r.peer.name] == (figure{}) {
				all[r.peer.name] = s.figureOf(*r.peer, false)
			}
		}
		if broken == nil && p.clean != nil {
			broken = p.clean(s)
		}
	}
	return json.NewEncoder(w).Encode(all)
}

// build makes the stage's own files.
func (s *stage) build() error {
	binary, err := os.ReadFile(s.Haobox)
	if err != nil {
		return err
	}
	if err := sandbox.Stage(stageDir, netip.MustParsePrefix("192.0.2.254/24")); err != nil {
		return err
	}
	unix.Umask(0o022)
	if err := os.Mkdir(keptDir, 0o755); err != nil {
		return err
	}
	if s.Keep != "" {
		kept := sandbox.Bind{From: s.Keep, At: keptDir}
		if err := errors.Join(os.MkdirAll(s.Keep, 0o755), kept.Mount()); err != nil {
			return err
		}
	}
	for _, dir := range []string{"/etc", "/var", "/run"} {
		copied := sandbox.Bind{From: stageDir + dir, At: dir, Overlay: dir != "/run"}
		if err := errors.Join(os.Mkdir(copied.From, 0o755), copied.Mount()); err != nil {
			return err
		}
	}
	os.Clearenv()
	err = errors.Join(os.Chdir(stageDir), os.Setenv("PATH", stageDir+"/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
		os.Setenv("HOME", stageDir), os.Setenv("LC_ALL", "C"), os.Mkdir("bin", 0o755),
		os.WriteFile("bin/haobox", binary, 0o755))
	for name := range strings.FieldsSeq("ccs ccs_config_validate clustat cman_tool fence_zvmip fenced luci rg_test " +
		"rgmanager ricci smapid") {
		err = errors.Join(err, os.Symlink("haobox", "bin/"+name))
	}
	for _, dir := range append([]string{"/etc/init.d"}, nodeDirs...) {
		err = errors.Join(err, os.MkdirAll(dir, 0o755))
	}
	if err != nil {
		return err
	}
	return s.writeInputs()
}

// writeInputs writes the files that the rows name.
func (s *stage) writeInputs() (err error) {
	conf, cib := s.input.conf(realResources), s.input.cib()
	var hosts strings.Builder
	for k := 1; k <= s.Size.Nodes; k++ {
		fmt.Fprintf(&hosts, "%s n%d\n", nodeAddress(k), k)
	}
	for name, text := range map[string]string{
		"real.conf": conf, "edited.conf": conf, "/etc/cluster/cluster.conf": conf, "cib.xml": cib, "edited.xml": cib,
		"running.conf": s.input.conf(scriptResource), "changed.conf": s.input.changedConf(),
		keptDir + "/cluster.conf": conf, keptDir + "/cib.xml": cib,
	} {
		err = errors.Join(err, os.WriteFile(name, []byte(text), 0o640))
	}
	var scripts []string
	for _, service := range s.input.services {
		scripts = append(scripts, service.name)
	}
	for round := range s.Rounds {
		scripts = append(scripts, s.expand("$new", round))
	}
	for _, name := range scripts {
		err = errors.Join(err, os.WriteFile("/etc/init.d/"+name, []byte(initScript), 0o755))
	}
	return errors.Join(err, os.WriteFile("/etc/hosts", []byte("127.0.0.1 localhost\n"+hosts.String()), 0o644))
}

// expand replaces the variables in a text of a row.
func (s *stage) expand(text string, round int) string {
	return strings.NewReplacer("$service", s.input.first().name, "$last", s.input.services[s.Size.Services-1].name,
		"$new", fmt.Sprint("new", round)).Replace(text)
}

// figureOf measures all rounds of a row, and shows the result as progress.
func (s *stage) figureOf(r row, live bool) (f figure) {
	defer func() { fmt.Fprintf(os.Stderr, "%v: %s: %v %s\n", s.Size, r.name, f, f.Fault) }()
	var samples []sample
	for round := range s.Rounds {
		one, err := s.sampleOf(r, live, round)
		if errors.Is(err, errOverLimit) {
			return figure{Millis: ms(s.Limit), Over: true}
		} else if err != nil {
			return figure{Fault: err.Error()}
		}
		samples = append(samples, one)
	}
	return figure{Millis: median(samples, cpuMillis), PeakMiB: median(samples, peakKiB) / 1024}
}

// errOverLimit means that a command has used up its processor time.
var errOverLimit = errors.New("over the limit")

// sampleOf measures one round of a row.
func (s *stage) sampleOf(r row, live bool, round int) (one sample, err error) {
	output := filepath.Join(keptDir, regexp.MustCompile(`\W+`).ReplaceAllString(r.name, "_")+".out")
	var counted map[string]*exec.Cmd
	if live {
		counted = s.daemons
	}
	before, err := processorTime(counted)
	if err == nil && r.server != "" {
		err = resetPeak(counted[r.server])
	}
	if err != nil {
		return one, err
	}
	if r.command == "" {
		err = s.fetch(s.expand(r.page, round), output)
	} else {
		one, err = s.run(r, live, round, output)
	}
	if err != nil {
		return one, err
	}
	after, err := processorTime(counted)
	one.CPU += after - before
	if err == nil && r.server != "" {
		one.Peak, err = peakOf(counted[r.server])
	}
	if err != nil {
		return one, err
	}
	return one, expect(output, s.expand(r.want, round))
}

// run measures the command of a row, without the daemons.
func (s *stage) run(r row, live bool, round int, output string) (sample, error) {
	args := strings.Fields(fmt.Sprintf("prlimit --cpu=%d %s", s.Limit/time.Second, s.expand(r.command, round)))
	if live {
		args = s.on(1, args...)
	}
	one, err := bench{output: output}.sampleOf(args)
	switch {
	// The kernel enforces the limit by its ticks, which on a busy computer add up to more than the time used.
	case one.Code == signalled+int(unix.SIGKILL) && one.CPU > s.Limit/2:
		return one, errOverLimit
	case slices.Contains(r.verdicts, one.Code):
		return one, nil
	case one.Code != 0:
		return one, fmt.Errorf("status %d: %s", one.Code, lastLine(output))
	}
	return one, err
}

// expect fails unless a file matches a regular expression, and does not say that luci has lost the cluster.
func expect(file, want string) error {
	text, err := os.ReadFile(file)
	switch {
	case err != nil:
		return err
	case strings.Contains(string(text), noContact):
		return errors.New("it says: " + noContact)
	case !regexp.MustCompile(want).Match(text):
		return fmt.Errorf("the output lacks %q, and ends with: %s", want, lastLine(file))
	}
	return nil
}

// lastLine returns the beginning of a file's last line, for an error.
func lastLine(file string) string {
	text, _ := os.ReadFile(file) // The error is reported without it.
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return fmt.Sprintf("%.200s", lines[len(lines)-1])
}
