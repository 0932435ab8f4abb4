// This file lists the rows of the bench width. In their texts, $service is a service that exists, $new is a name that
// is new in each round, and $last is the last service of the configuration.

package main

import (
	"regexp"
	"slices"
)

// row is a command or a page.
type row struct {
	name string
	// command is split at blanks. Without one, page is a path of luci, or else /metrics of rgmanager.
	command, page string
	// want is a regular expression that the output must match, because a page can report a failure with the status
	// 200.
	want string
	// verdicts are the exit statuses besides 0 with which the command judges the cluster, and has not failed.
	verdicts []int
	// server is the daemon whose peak memory counts instead of the command's.
	server string
	// peer does the same job, or is nil.
	peer *row
}

// phase is a list of rows that need the same.
type phase struct {
	// live says that the cluster must run. The rows then run on n1, and the time of its daemons counts too.
	live bool
	// prepare and clean run before and after the rows. Each may be nil.
	prepare, clean func(*stage) error
	rows           []row
}

// selected returns the rows with certain names.
func (p phase) selected(names *regexp.Regexp) []row {
	return slices.DeleteFunc(slices.Clone(p.rows), func(r row) bool { return !names.MatchString(r.name) })
}

// phases returns all rows, in the order in which they are measured.
func phases() []phase {
	// Pacemaker's commands read the same cluster from a file, so no daemon's time is added to theirs.
	verify := &row{name: "crm_verify", command: "crm_verify -x cib.xml"}
	simulate := &row{name: "crm_simulate", command: "crm_simulate -x cib.xml -R", want: "$last"}
	monitor := &row{name: "crm_mon", command: "env CIB_file=cib.xml crm_mon -1r", want: "$last"}
	list := &row{name: "pcs resource config", command: "pcs -f cib.xml resource config", want: "$last"}
	create := &row{name: "pcs resource create", command: "pcs -f edited.xml resource create $new ocf:pacemaker:Dummy"}

	page := func(name, path, want string) row {
		return row{name: "luci: " + name, page: "/cluster/" + clusterName + "/" + path, want: want, server: "luci"}
	}
	operation := func(name string) row {
		return row{name: "API: " + name, page: "/api/v1/clusters/" + clusterName + "/" + name, want: "$last",
			server: "luci"}
	}
	report := func(name, file string) row {
		return row{name: name, command: "haobox cluster report -o $new." + file, want: "is ready"}
	}
	// The nodes lack systemd and corosync, which doctor and status may hold against them.
	judged := []int{1, 2, 3}
	return []phase{
		{rows: []row{
			{name: "config check", command: "haobox config check real.conf", peer: verify},
			{name: "ccs_config_validate", command: "ccs_config_validate -f real.conf", peer: verify},
			{name: "config explain", command: "haobox config explain real.conf", want: "$last"},
			{name: "config export", command: "haobox config export --to pacemaker real.conf", want: "$last"},
			{name: "config import", command: "haobox config import cib.xml", want: "$last"},
			{name: "config simulate, one day", command: "haobox config simulate --seeds 1 --hours 24 real.conf"},
			{name: "rg_test test", command: "rg_test test real.conf", want: "$last"},
			{name: "ccs --lsservices", command: "ccs -f real.conf --lsservices", want: "$last", peer: list},
			{name: "ccs --addservice", command: "ccs -f edited.conf --addservice $new", peer: create},
			{name: "completion of a service", command: "haobox complete service move s", want: "$last"},
		}},
		{live: true, rows: []row{
			{name: "daemons at rest for 1 s", command: "sleep 1", server: "rgmanager"},
			{name: "clustat", command: "clustat", want: "$last", peer: monitor},
			{name: "cman_tool nodes", command: "cman_tool nodes", want: "n2"},
			{name: "status", command: "haobox status", want: clusterName, verdicts: judged, peer: monitor},
			{name: "why", command: "haobox why $service", want: "starting"},
			{name: "plan kill", command: "haobox plan kill n2", want: "Nothing was done", peer: simulate},
			{name: "logs", command: "haobox logs", want: "rgmanager"},
			{name: "doctor", command: "haobox doctor", want: "(?i)fenc", verdicts: judged},
			{name: "/metrics", want: "$last", server: "rgmanager"},
			{name: "config apply --dry-run", command: "haobox config apply --dry-run changed.conf", want: "$service",
				server: "worker", peer: simulate},
			{name: "cluster backup", command: "haobox cluster backup --no-encryption $new.backup.tar.gz"},
			report("cluster report", "report.tar.gz"),
		}},
		{live: true, prepare: (*stage).addOldLogs, clean: (*stage).removeOldLogs, rows: []row{
			{name: "logs: search of nine weeks", command: "haobox logs --since 63d " + rareWord, want: rareWord},
			report("cluster report, nine weeks of logs", "weeks.tar.gz"),
		}},
		{live: true, prepare: (*stage).startLuci, clean: (*stage).stopLuci, rows: []row{
			{name: "luci: at rest for 1 s", command: "sleep 1", server: "luci"},
			page("overview", "", "n2"),
			page("nodes", "nodes", "n2"),
			page("node", "nodes/n1", "n1"),
			page("services", "services", "$service"),
			page("service", "services/$service", "$service"),
			page("resources", "resources", "Add a Resource"),
			page("failover domains", "failovers", "d2"),
			page("fence devices", "fences", "z/VM over TCP/IP"),
			page("timeline", "timeline", "n2"),
			page("logs", "logs", "rgmanager"),
			page("versions", "versions", "Version 1"),
			page("doctor", "doctor", "(?i)fenc"),
			operation("cluster.status"),
			operation("service.list"),
			operation("config.get"),
			{name: "luci: audit", page: "/admin/audit", want: "Move service", server: "luci"},
			{name: "luci: audit search", page: "/admin/audit?q=" + rareWord, want: "service " + rareWord,
				server: "luci"},
			{name: "API: audit", page: "/api/v1/audit", want: "Move service", server: "luci"},
		}},
		// This comes last, because it changes the cluster.
		{live: true, rows: []row{{
			name:    "service add --no-trial",
			command: "haobox service add $new --script /etc/init.d/$new --health none --no-trial --yes",
			want:    "$new", server: "rgmanager",
		}}},
	}
}
