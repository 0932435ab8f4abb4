// This file has the faults after which a PostgreSQL server is not in the state that the cluster has last seen: a
// "foreign" start, which is one by someone other than the cluster, a slow replication link, a locked table, and a
// power failure of all nodes from which the primary does not return.
//
// A round injects faults, and then ends them all in its "repair", which runs the functions in r.mend. r.away has the
// nodes that must be brought back afterwards. The folder shared/ctl of the lab is /lab/ctl on each node.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"
)

const (
	// foreignLimit bounds a start or a restart by hand. The lab multiplies it by the factor LAB_SLACK.
	foreignLimit = 10 * time.Second
	// exposure is the least time for which the clients can reach a foreign server before the cluster's daemons start.
	exposure = 2 * time.Second
	// linkRate is below the rate at which the writers make WAL.
	linkRate = "64kbit"
	psql     = "psql -Xq -v ON_ERROR_STOP=1 -U postgres"
	// untilRepair is a shell loop that waits while a file in /lab/ctl exists. The repair removes them all.
	untilRepair = "while [ -e /lab/ctl/%s ]; do sleep 0.3; done"
)

var (
	// starters are the ways in which tools/lab/dba starts a server.
	starters = []string{"unit", "pg_ctl", "same-options"}
	// A lock on these tables blocks the logins to one database, all logins, or only the writes.
	tables = []string{"pg_class", "pg_authid", "head"}
)

// The columns are: the name, a letter for each argument (N a node, W one of starters, K one of tables), the weight
// with which it is drawn, its traits, and the function that injects it.
var dbaActions = []*action{
	{"foreign-boot", "NW", 12, needsDatabase | stalls, attempt((*round).foreignBoot)},
	{"foreign-restart", "NW", 6, needsDatabase, attempt(func(r *round, s step) error {
		_, err := r.lab.exec(s.node(), foreignLimit, "/lab/dba restart "+s.arg(aStarter))
		return err
	})},
	{"slow-link", "N", 10, needsDatabase, attempt((*round).slowLink)},
	{"lock-table", "K", 10, needsDatabase, attempt((*round).lockTable)},
	{"blackout-no-primary", "", 8, needsDatabase | needsThree | stalls, (*round).blackoutNoPrimary},
}

// attempt makes an action of a fault that cannot always be made, such as a lock on a server that has just crashed.
func attempt(inject func(*round, step) error) func(*round, step) {
	return func(r *round, s step) {
		if err := inject(r, s); err != nil {
			r.lab.log(s.name, "", err)
			r.missed = append(r.missed, s.name)
		}
	}
}

// foreignBoot logs a node off, and lets the database go on without it. At its next boot, somebody else starts its
// server, and the cluster's daemons start only at the repair.
func (r *round) foreignBoot(s step) error {
	node, starter := s.node(), s.arg(aStarter)
	const dropIns = "/etc/systemd/system/corosync.service.d"
	// This drop-in holds corosync back at the next boot, for as long as the file hold.NODE exists.
	prepare := fmt.Sprintf(`mkdir -p %s; printf '[Service]\nExecStartPre=sh -c "%s"\n' >%[1]s/later.conf`,
		dropIns, fmt.Sprintf(untilRepair, "hold."+node))
	if starter == "unit" {
		prepare += "; /lab/dba enable"
	}
	if err := r.on(node, prepare); err != nil {
		return err
	}
	r.lab.write("shared/ctl/hold."+node, "")
	r.away = append(r.away, node)
	r.failOver(node)
	r.zvm("logon", guest(node))
	// The boot has come far enough when D-Bus is up.
	err := r.until(toolLimit*r.lab.slack, func() error {
		_, err := os.Stat(r.lab.root(node) + "/run/dbus/system_bus_socket")
		return err
	})
	if err != nil {
		return err
	}
	r.doom(node) // The node may be fenced. The lab's watcher has forgotten that at the boot.
	_, err = r.lab.exec(node, foreignLimit, "/lab/dba start "+starter)
	r.sleep(exposure)
	return err
}

// slowLink slows the WAL on its way to a standby, or from the primary to all of them. Nothing else is slowed.
func (r *round) slowLink(s step) error {
	to := r.lab.address(s.node())
	if s.node() == r.primary {
		to = r.lab.address("n1") + "-" + r.lab.address("n9") // This range has all machines that can be nodes.
	}
	r.mend = append(r.mend, func() {
		r.on(r.primary, "tc qdisc del dev eth0 root; nft delete table ip narrow; ip link set eth0 gso_max_segs 65535")
	})
	// nft puts the packets from PostgreSQL's port into a class of tc that has the low rate. The repair, which is
	// registered above, also cleans up if this fails halfway.
	err := r.on(r.primary, "tc qdisc add dev eth0 root handle 1: htb && ip link set eth0 gso_max_segs 1 && "+
		"tc class add dev eth0 parent 1: classid 1:1 htb rate "+linkRate+" && "+
		"nft 'add table ip narrow; add chain ip narrow out { type filter hook postrouting priority 0; }; "+
		"add rule ip narrow out ip daddr "+to+" tcp sport 5432 meta priority set 1:1'")
	// The writers would only slow down, and cause no backlog. So write an amount of WAL that takes the link 6 s.
	r.start(r.primary, "timeout 5 "+psql+` -c "select pg_logical_emit_message(false, '', repeat('x', 48000))"`)
	return err
}

// lockTable holds an exclusive lock until the repair. It is in the WAL, so the standbys hold it too, and so does the
// primary when it recovers from a crash.
func (r *round) lockTable(s step) error {
	name := "lock." + s.arg(aTable)
	ended := make(chan error, 1)
	r.lab.write("shared/ctl/"+name, "")
	// The session takes the lock, has the WAL sent, creates the file NAME.held, and then waits for the repair.
	r.busy.Go(func() {
		_, err := r.lab.exec(r.primary, labLimit, fmt.Sprintf("PGCONNECT_TIMEOUT=3 "+psql+
			` -c 'begin; lock %s; select pg_switch_wal()' -c '\! echo held >/lab/ctl/%s.held; `+untilRepair+"'",
			s.arg(aTable), name, name))
		ended <- err
	})
	return r.until(askLimit*r.lab.slack, func() error {
		switch {
		case len(ended) > 0:
			return final{cmp.Or(<-ended, errors.New("the session has ended"))}
		case r.lab.read("shared/ctl/"+name+".held") == "":
			return errors.New("the lock is not granted")
		}
		return nil
	})
}

// blackoutNoPrimary cuts the power of all nodes, and boots all but the primary. They must take writes without any
// help, unless an earlier fault of the round may have left the primary without a synchronous standby.
func (r *round) blackoutNoPrimary(step) {
	// The nodes must take writes only if this is the first fault of the round.
	mustRecover := r.injectedAt.IsZero()
	r.cutPower(r.shape.nodes()...)
	r.keepOff(r.primary)
	r.zvm("guest", guest(r.primary), "off")
	off := time.Now()
	for _, n := range r.shape.nodes() {
		if n != r.primary {
			r.bootIfLoggedOn(n)
		}
	}
	limit := patience
	if mustRecover {
		limit = r.limit
	}
	if err := r.until(limit, func() error { return r.writable(off) }); err != nil && mustRecover {
		r.broken = fmt.Errorf("two nodes are back with the synchronous standby, but %w", err)
	}
}
