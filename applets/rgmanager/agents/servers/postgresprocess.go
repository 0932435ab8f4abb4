package servers

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// PostgresProcesses finds the processes of one PostgreSQL server, for the agent in package postgres. It offers three
// sets, each of which contains the one before:
//
//   - InData has the processes of PostgreSQL whose working directory is the data folder, whoever has started them.
//   - All adds the processes of PostgreSQL in the control group of the resource.
//   - Members adds the other programs in that control group.
type PostgresProcesses struct {
	c    *agents.Call
	s    *server
	data string
}

// NewPostgresProcesses returns the finder for a server with this external_pid_file and data folder.
func NewPostgresProcesses(c *agents.Call, kill agents.Kill, pidFile, data string) PostgresProcesses {
	s := &server{kill: kill, pidFile: pidFile, programs: []string{"postgres", "postmaster"}}
	s.extraProcesses = func(c *agents.Call) []int { return postgres{}.processesInData(c, s, data) }
	return PostgresProcesses{c, s, data}
}

// Postmaster returns the process that the pid file names, or 0 if that is not a running server of the resource.
func (p PostgresProcesses) Postmaster() int {
	if pid, state := p.s.readPID(p.c); state == pidAlive {
		return pid
	}
	return 0
}

// Main returns the process from which the others of All descend, or 0. Unlike Postmaster, it needs no pid file.
func (p PostgresProcesses) Main() int { return p.s.findMain(p.c) }

// InData returns the processes of PostgreSQL that work in the data folder.
func (p PostgresProcesses) InData() []int { return p.s.extraProcesses(p.c) }

// All returns InData, and the processes of PostgreSQL in the control group of the resource, sorted.
func (p PostgresProcesses) All() []int {
	const noProcessGroup = 0
	return p.s.leftovers(p.c, noProcessGroup)
}

// Members returns All, and everything else that the resource has started, sorted.
func (p PostgresProcesses) Members() []int {
	return slices.Compact(slices.Sorted(slices.Values(append(p.InData(), p.c.ResourceProcesses()...))))
}

// RemoveStaleLocks removes the lock files of a server that has died. The caller must have made sure that InData is
// empty.
func (p PostgresProcesses) RemoveStaleLocks() error { return postgres{}.removeStaleLocks(p.c, p.data) }

// PostgresConfig returns the postgresql.conf in a data folder, or else that of Debian's cluster with its data there.
func PostgresConfig(c *agents.Call, data string) string { return configOf(c, data) }

// PostgresSetting returns the last value of a setting in a configuration file and those that it includes, or "".
func PostgresSetting(c *agents.Call, file, name string) string {
	return postgresValue(c, name, file)
}
