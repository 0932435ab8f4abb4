package main

import (
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// guests stands for the control group of machines that have kernels of their own.
	guests = "-"
	// reportPort is where tools/lab/backends/qemu.sh lets report listen.
	reportPort = ":515"
	// reportLimit is how long the watcher waits for an emulated guest. Our choice.
	reportLimit = 5 * time.Second
	// reportPause leaves most of an emulated processor to the cluster.
	reportPause = time.Second
)

// report tells everybody who connects which parts of services this machine has. The watcher cannot look into the
// kernel of a guest as it does into a container.
func report(addr, prefix string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		pids, _ := filepath.Glob("/proc/[0-9]*")
		for i, path := range pids {
			pids[i] = filepath.Base(path)
		}
		m := machine{leader: "1", holds: map[string]bool{}}
		m.find(pids, prefix)
		_ = json.NewEncoder(c).Encode(m.holds) // the watcher asks again
		c.Close()
		time.Sleep(reportPause)
	}
}

// inspectGuest is inspectContainer for a guest. One that has power but does not answer is taken to have what it had
// before: only a refusal shows that it has booted since.
func (m *machine) inspectGuest(dir, addr string) {
	hasPower := func() bool { return read(dir, m.name, "power") == "on" }
	if hasPower() && !exists(dir, m.name, "frozen") {
		holds, err := readReport(addr)
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			m.holds = holds
		}
	}
	m.leader = "1"
	if !hasPower() { // also if it has lost it while we waited
		m.leader, m.holds = "", nil
	}
}

func readReport(addr string) (holds map[string]bool, err error) {
	c, err := net.DialTimeout("tcp", addr, reportLimit)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(reportLimit))
	err = json.NewDecoder(c).Decode(&holds)
	return holds, err
}
