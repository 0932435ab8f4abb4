// This file lets the lab's watcher see which parts of services (addresses, mounts and servers) a QEMU guest holds. The
// watcher can inspect a container through the host's /proc, but a guest has its own kernel. So each guest runs report,
// and the watcher asks it over TCP.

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
	// guests is given to the watcher in place of the containers' control group if the machines are QEMU guests.
	guests = "-"
	// reportPort is where tools/lab/backends/qemu.sh lets report listen.
	reportPort = ":515"
	// reportLimit is how long the watcher waits for an emulated guest. Our choice.
	reportLimit = 5 * time.Second
	// reportPause is the pause after each report. It leaves most of an emulated processor to the cluster.
	reportPause = time.Second
	// initPID is the machine.leader of a guest that has power: the process ID of its systemd.
	initPID = "1"
)

// report runs in a guest, and tells everybody who connects which parts of services it holds. prefix is the lab's
// network, such as "10.77.0". It returns only with an error.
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
		pids, _ := filepath.Glob("/proc/[0-9]*") // Only a bad pattern is an error.
		for i, path := range pids {
			pids[i] = filepath.Base(path)
		}
		m := machine{leader: initPID, holds: map[string]bool{}}
		m.find(pids, prefix)
		_ = json.NewEncoder(c).Encode(m.holds) // After a failure, the watcher asks again.
		c.Close()
		time.Sleep(reportPause)
	}
}

// inspectGuest updates m from the report at addr, and from the state files that the lab keeps in dir. A guest that is
// frozen or does not answer is taken to hold what it held before. One that refuses the connection has rebooted and
// does not run report yet, so it holds nothing.
func (m *machine) inspectGuest(dir, addr string) {
	hasPower := func() bool { return read(dir, m.name, "power") == "on" }
	if hasPower() && !exists(dir, m.name, "frozen") {
		holds, err := readReport(addr)
		if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			m.holds = holds
		}
	}
	m.leader = initPID
	if !hasPower() { // It may have lost power while we waited for the report.
		m.leader, m.holds = "", nil
	}
}

func readReport(addr string) (holds map[string]bool, err error) {
	c, err := net.DialTimeout("tcp", addr, reportLimit)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(reportLimit)) // It fails only on a closed connection.
	err = json.NewDecoder(c).Decode(&holds)
	return holds, err
}
