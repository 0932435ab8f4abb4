// This file runs the cluster of the bench width. A node is a host name and some folders of its own, in which both
// halves of ricci, fenced and rgmanager run on the embedded engine.

package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/localbus"
)

const (
	// patience bounds each wait for the cluster, and is its token timeout: a busy computer must not lose a member.
	patience      = 5 * time.Minute
	ricciPassword = "ricci-secret"
	rgmanagerLog  = "/var/log/cluster/rgmanager.log"
	// oldWeeks is how many rotated logs logrotate keeps.
	oldWeeks = 8
)

// nodeDirs are the folders that each node has for itself.
var nodeDirs = []string{"/run", "/etc/cluster", "/etc/corosync", "/var/lib/ricci", "/var/lib/haobox",
	"/var/log/cluster"}

func nodeAddress(k int) string { return fmt.Sprint("127.0.1.", k) }

// on returns the command that runs another on the node with the number k.
func (s *stage) on(k int, args ...string) []string {
	return append([]string{"nsenter", "-t", strconv.Itoa(s.nodes[k-1]), "-m", "-u", "-w", "env",
		fmt.Sprint("HAOBOX_NODE=n", k), "HAOBOX_ENGINE=local:" + stageDir + "/bus",
		"HAOBOX_HARD_DOWN=/bin/true", // A node that cannot stop something would reboot the computer.
	}, args...)
}

// fileOn returns the name by which the stage reaches a file of a node.
func (s *stage) fileOn(k int, name string) string {
	return fmt.Sprintf("/proc/%d/root%s", s.nodes[k-1], name)
}

// outputOf runs a command that is not measured.
func outputOf(stdin string, args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %.300s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return string(out), err
}

// startDaemon starts a program that ends with the stage.
func startDaemon(log string, args ...string) (*exec.Cmd, error) {
	out, err := os.Create(keptDir + "/" + log + ".log")
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	return cmd, cmd.Start()
}

// await calls f until it succeeds, or patience has run out. Its pauses grow, because f may be costly.
func await(what string, f func() error) error {
	began := time.Now()
	for {
		err := f()
		if err == nil {
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
		time.Sleep(20*time.Millisecond + time.Since(began)/8)
	}
}

// awaitListener waits until something listens at an address.
func awaitListener(network, address string) error {
	return await(address, func() error {
		c, err := net.Dial(network, address)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// startCluster starts z/VM and all nodes, and waits until all services run and the daemons have come to rest.
func (s *stage) startCluster() error {
	_, err := outputOf("ricci:"+ricciPassword, "sh", "-c",
		"{ id ricci || useradd --system --no-create-home ricci; } && chpasswd -c SHA512")
	if err != nil {
		return err
	}
	// Without corosync's key, the nodes would trust each other by the passwords in cluster.conf, which is unusual.
	if err := os.WriteFile("authkey", []byte(strings.Repeat(rand.Text(), 10)), 0o400); err != nil {
		return err
	}
	// The hub of the engine runs here, so that its time is not that of a node.
	if _, err := localbus.Host(stageDir+"/bus", patience); err != nil {
		return err
	}
	var guests []string
	for k := 1; k <= s.Size.Nodes; k++ {
		guests = append(guests, fmt.Sprint("N", k))
	}
	const zvm = "127.0.0.1:44444"
	_, err = startDaemon("smapid", "smapid", "--instant", "--quiet", "--listen", "tcp:"+zvm,
		"--guests", strings.Join(guests, ","), "--authorize", user+":"+password)
	if err != nil {
		return err
	}
	if err := awaitListener("tcp", zvm); err != nil {
		return err
	}
	for k := 1; k <= s.Size.Nodes; k++ {
		if err := s.startNode(k); err != nil {
			return fmt.Errorf("start n%d: %w", k, err)
		}
	}
	if err := await("all services", s.allStarted); err != nil {
		return err
	}
	return await("the daemons to come to rest", s.atRest)
}

// startNode starts the node with the number k.
func (s *stage) startNode(k int) error {
	holder := exec.Command("unshare", append([]string{"-m", "-u", "sh", "-ec", `hostname "$0"
		for dir; do mount -t tmpfs -o mode=755 node "$dir"; done
		install -m 640 running.conf /etc/cluster/cluster.conf
		install -m 400 authkey /etc/corosync/authkey
		echo ready; exec sleep infinity`, fmt.Sprint("n", k)}, nodeDirs...)...)
	holder.Stderr = os.Stderr
	ready, err := holder.StdoutPipe()
	if err != nil {
		return err
	}
	if err := holder.Start(); err != nil {
		return err
	}
	if _, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		return err
	}
	s.nodes = append(s.nodes, holder.Process.Pid)
	for _, d := range []struct{ name, command string }{
		{"worker", "ricci -f --worker"}, {"ricci", "ricci -f --listen " + nodeAddress(k)},
		{"fenced", "fenced -D -q --join"},
		{"rgmanager", "rgmanager -f -N"}, // Without -N, each node would first stop each service.
	} {
		cmd, err := startDaemon(fmt.Sprintf("n%d-%s", k, d.name), s.on(k, strings.Fields(d.command)...)...)
		if err != nil {
			return err
		}
		if k == 1 {
			s.daemons[d.name] = cmd
		}
	}
	return errors.Join(awaitListener("unix", s.fileOn(k, "/run/haobox/ricci-worker.sock")),
		awaitListener("tcp", nodeAddress(k)+":11111"))
}

// allStarted fails unless all nodes work, and all services run.
func (s *stage) allStarted() error {
	out, err := outputOf("", s.on(1, "clustat", "-x")...)
	running := size{strings.Count(out, `rgmanager="1"`), strings.Count(out, `state_str="started"`)}
	if err == nil && running != s.Size {
		return fmt.Errorf("only %v run", running)
	}
	return err
}

// atRest fails if the daemons use more than a fiftieth of a core, as they do for a while after their start.
func (s *stage) atRest() error {
	const span = 3 * time.Second
	before, errBefore := processorTime(s.daemons)
	time.Sleep(span)
	after, errAfter := processorTime(s.daemons)
	if after-before > span/50 {
		return fmt.Errorf("they use %v in %v", after-before, span)
	}
	return errors.Join(errBefore, errAfter)
}

// addOldLogs gives n1 the logs of nine weeks.
func (s *stage) addOldLogs() error {
	name, now := s.fileOn(1, rgmanagerLog), time.Now()
	for k := 1; k <= oldWeeks; k++ {
		var packed bytes.Buffer
		w, end, old := gzip.NewWriter(&packed), now.Add(-time.Duration(k)*week), fmt.Sprintf("%s.%d.gz", name, k)
		_, err := w.Write(s.input.log(end))
		err = errors.Join(err, w.Close(), os.WriteFile(old, packed.Bytes(), 0o640), os.Chtimes(old, end, end))
		if err != nil {
			return err
		}
	}
	own, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile("own.log", own, 0o600), os.WriteFile(name, s.input.log(now), 0o640))
}

// removeOldLogs undoes addOldLogs, so that the figures of later rows do not depend on whether that has run.
func (s *stage) removeOldLogs() error {
	name := s.fileOn(1, rgmanagerLog)
	own, err := os.ReadFile("own.log")
	for k := 1; k <= oldWeeks; k++ {
		err = errors.Join(err, os.Remove(fmt.Sprintf("%s.%d.gz", name, k)))
	}
	return errors.Join(err, os.WriteFile(name, own, 0o640))
}

// processorTime returns what some daemons have used so far, with the children that they have waited for.
func processorTime(daemons map[string]*exec.Cmd) (sum time.Duration, err error) {
	for name, cmd := range daemons {
		pid := cmd.Process.Pid
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}
		// These are the fields of proc_pid_stat(5) from the third on: the state, and later cutime and cstime.
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if fields[0] == "Z" {
			return 0, fmt.Errorf("%s has ended", name)
		}
		var userTicks, systemTicks time.Duration
		_, err = fmt.Sscan(fields[13]+" "+fields[14], &userTicks, &systemTicks)
		// The clock of a process is finer than the ticks of 10 ms. This is its ID, as clock_getcpuclockid(3) makes it.
		var own unix.Timespec
		if err = errors.Join(err, unix.ClockGettime(int32(^pid<<3|2), &own)); err != nil {
			return 0, fmt.Errorf("get the processor time of %s: %w", name, err)
		}
		sum += time.Duration(own.Nano()) + (userTicks+systemTicks)*10*time.Millisecond
	}
	return sum, nil
}

// resetPeak sets the peak memory of a daemon to what it has now; see proc_pid_clear_refs(5).
func resetPeak(daemon *exec.Cmd) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", daemon.Process.Pid), []byte("5"), 0o200)
}

// peakOf returns the peak memory of a daemon in KiB.
func peakOf(daemon *exec.Cmd) (kib int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", daemon.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, err = fmt.Sscan(rest, &kib)
	return kib, err
}
