package phasim

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
)

// This file simulates the AIX commands that the KSYS scripts call: those of SRC (the manager of daemons), RSCT (the
// peer domain) and PowerHA. Exec applies the injected faults, and then runs the command against the World. "The paper"
// is IBM's "Achieving KSYS high availability through IBM PowerHA". w.has(n, "clcomd down") and the like report whether
// the fault with that name has been injected on a node. CAA (Cluster Aware AIX) is the layer below PowerHA and RSCT.

// Names are the commands that are simulated.
func Names() []string {
	return []string{"chrsrc", "clRGinfo", "cl_rsh", "clcmd", "clmgr", "errlogger", "errpt", "ksysmgr", "lslpp",
		"lspv", "lsrpdomain", "lssrc", "ps", "rpm", "shutdown", "startrpdomain", "startsrc", "stoprpdomain", "stopsrc"}
}

// Files are the nodes' files, by absolute name.
type Files interface {
	Read(node, name string) ([]byte, error)
	Write(node, name string, data []byte) error
	// Remove succeeds if there is no such file.
	Remove(node, name string) error
}

// Answer is what a command printed, and how it ended.
type Answer struct {
	Stdout, Stderr string
	Code           int
	// Hang says that the command never answers.
	Hang bool
	// Took is the virtual time that it needs.
	Took time.Duration
	// Program, if set, is a call of one of our own scripts. The World cannot run those, so the caller must.
	Program *Call
}

// Exit statuses of the simulation itself.
const (
	codeMissing = 127 // no such command
	codeDown    = 137 // the node is down: its processes are gone
)

// Call is one command on one node.
type Call struct {
	Node string
	Argv []string
	// Scope is CT_MANAGEMENT_SCOPE of its environment.
	Scope string
	Files Files
}

// Exec runs a simulated command. It does not move the time: the caller adds
// Answer.Took.
func (w *World) Exec(c Call) Answer {
	n := w.Node(c.Node)
	if n == nil {
		return Answer{Stderr: fmt.Sprintf("phasim: no node %s\n", c.Node), Code: codeMissing}
	}
	if !n.Up {
		return Answer{Code: codeDown}
	}
	if len(c.Argv) == 0 {
		return Answer{Code: codeMissing}
	}
	name := path.Base(c.Argv[0])
	// A fault of a command is "NAME slow [SECONDS]", "NAME missing", "NAME timeout", "NAME garbage" or "NAME rc CODE".
	slow := time.Duration(0)
	if v, ok := w.faultOf(n, "cmd", name+" slow"); ok {
		const defaultMillis = 5000
		slow = time.Duration(seconds(v, defaultMillis)) * time.Millisecond // seconds converts to milliseconds.
	} else if v, ok := w.faultOf(n, "cmd", name); ok {
		switch {
		case v == "missing":
			return Answer{Stderr: name + ": not found\n", Code: codeMissing}
		case v == "timeout":
			return Answer{Hang: true}
		case v == "garbage":
			return Answer{Stdout: "\x00\xff 0513 ??? \x1b[2J\nSubsystem\n", Took: commandTime}
		case strings.HasPrefix(v, "rc "):
			code, _ := strconv.Atoi(strings.TrimPrefix(v, "rc "))
			return Answer{Code: code, Took: commandTime}
		}
	}
	a, found := w.program(c, n, name)
	if !found {
		return Answer{Stderr: name + ": not found\n", Code: codeMissing}
	}
	a.Took = cmp.Or(a.Took, commandTime) + slow
	return a
}

// program runs the simulated program name, if there is one.
func (w *World) program(c Call, n *Node, name string) (a Answer, found bool) {
	args := c.Argv[1:]
	switch name {
	case "lssrc":
		a = w.lssrc(n, args)
	case "startsrc", "stopsrc":
		a = w.startstop(n, name, args)
	case "clcmd":
		a = w.clcmd(c, n, args)
	case "clRGinfo":
		a = w.clRGinfo(n, args)
	case "clmgr":
		a = w.clmgr(c, n, args)
	case "lsrpdomain", "startrpdomain", "stoprpdomain":
		a = w.rpdomain(n, name, args)
	case "ksysmgr":
		a = w.ksysmgr(c, n, args)
	case "chrsrc":
		a = w.chrsrc(c, n, args)
	case "ps":
		a = ps(n)
	case "lslpp":
		a = lslpp(n, args)
	case "lspv":
		var b strings.Builder
		for _, d := range n.Disks {
			state := ""
			if d.VG == "rootvg" {
				state = "active"
			}
			fmt.Fprintf(&b, "%-15s %-35s %-15s %s\n", d.Name, d.PVID, d.VG, state)
		}
		a = Answer{Stdout: b.String()}
	case "cl_rsh":
		a = w.clrsh(c, n, args)
	case "errlogger", "errpt":
		a = errorLog(n, name, args)
	case "shutdown":
		a = w.shutdown(n, args)
	case "rpm":
		a = Answer{Stdout: "haobox-ksys (simulated)\n"}
		if !slices.Equal(args, []string{"-q", "haobox-ksys"}) {
			a = Answer{Stderr: "rpm: only -q haobox-ksys is simulated\n", Code: 1}
		}
	case "longrunmonksys":
		a = Answer{Program: &Call{Node: n.Name, Argv: append([]string{name}, args...)}}
	case "haobox":
		a = Answer{Stdout: "haobox (simulated)\n"}
	default:
		return a, false
	}
	return a, true
}

// errorLog is errlogger, which adds an operator's message to the node's error log, or errpt, which prints them.
func errorLog(n *Node, name string, args []string) Answer {
	const limit = 1024
	text := strings.Join(args, " ")
	switch {
	case name == "errpt":
		var b strings.Builder
		for _, message := range slices.Backward(n.ErrorLog) {
			b.WriteString("AA8AB241 T O OPERATOR OPERATOR NOTIFICATION\n" + message + "\n")
		}
		return Answer{Stdout: b.String()}
	case text == "" || len(text) > limit:
		return Answer{Stderr: "Usage: errlogger Message\n", Code: 1}
	}
	n.ErrorLog = append(n.ErrorLog, text)
	return Answer{}
}

const srcHeader = "Subsystem         Group            PID          Status\n"

func srcLine(s *Subsystem) string {
	pid := ""
	if s.PID != 0 {
		pid = strconv.Itoa(s.PID)
	}
	return fmt.Sprintf(" %-16s %-16s %-12s %s\n", s.Name, s.Group, pid, s.State)
}

func notOnFile(name string) Answer {
	return Answer{Stderr: fmt.Sprintf("0513-085 The %s Subsystem is not on file.\n", name), Code: 1}
}

// option returns the word after an option.
func option(args []string, name string) (string, bool) {
	if i := slices.Index(args, name); i >= 0 && i+1 < len(args) {
		return args[i+1], true
	}
	return "", false
}

func (w *World) lssrc(n *Node, args []string) Answer {
	if name, ok := option(args, "-ls"); ok {
		return w.longStatus(n, name)
	}
	if name, ok := option(args, "-s"); ok {
		if s := n.subsystem(name); s != nil {
			return Answer{Stdout: srcHeader + srcLine(s)}
		}
		return notOnFile(name)
	}
	group, grouped := option(args, "-g")
	if !grouped && !slices.Contains(args, "-a") {
		return Answer{Stderr: "usage: lssrc -a | -g group | [-l] -s subsystem\n", Code: 1}
	}
	out := srcHeader
	for _, s := range n.Subsys {
		if !grouped || s.Group == group {
			out += srcLine(s)
		}
	}
	return Answer{Stdout: out}
}

// longStatus is "lssrc -ls NAME", which asks the subsystem itself for its status.
func (w *World) longStatus(n *Node, name string) Answer {
	s := n.subsystem(name)
	if s == nil {
		return notOnFile(name)
	}
	down := Answer{
		Stderr: fmt.Sprintf("0513-036 The request could not be passed to the %s subsystem.\n"+
			"Start the subsystem and try your command again.\n", name), Code: 1,
	}
	switch name {
	case "clstrmgrES":
		out := "Current state: " + n.Manager + "\nCLversion: 17\nlocal node vrmf is 7221\ncluster fix level is \"1\"\n"
		if nodes := w.forcedDown(); len(nodes) > 0 {
			out += "Forced down node list: " + strings.Join(nodes, " ") + "\n"
		}
		if n.Last != "" {
			out += "Last event run was " + n.Last + "\n"
		}
		return Answer{Stdout: out}
	case "IBM.ConfigRM":
		if s.State != stateActive || w.has(n, "configrm down") {
			return down
		}
		out := fmt.Sprintf("Subsystem         : IBM.ConfigRM\nPID               : %d\nCluster Name      : %s\n"+
			"Node Number       : %d\n\nConfigRM specific information\n",
			s.PID, cmp.Or(w.Peer.Name, "IW"), n.Number)
		leader := w.Node(w.LeaderOf(n))
		if leader != nil && !w.has(n, "leader unknown") {
			line := fmt.Sprintf("GroupLeader: %s, 0x%016x, %d\n", w.FQDN(leader), leader.ID, leader.Number)
			out += "   " + line + "   TieBreaker " + line
		}
		return Answer{Stdout: out}
	}
	if s.State != stateActive {
		return down
	}
	givesNoStatus := w.silent(n) || w.has(n, "vmr no-status")
	if name == ksys.DaemonName && givesNoStatus {
		return Answer{Hang: true}
	}
	return Answer{Stdout: fmt.Sprintf("Subsystem         : %s\nPID               : %d\n", name, s.PID)}
}

func (w *World) startstop(n *Node, verb string, args []string) Answer {
	name, ok := option(args, "-s")
	if !ok {
		return Answer{Stderr: "usage: " + verb + " -s subsystem\n", Code: 1}
	}
	s := n.subsystem(name)
	if s == nil {
		return notOnFile(name)
	}
	if verb == "startsrc" {
		if name == "clcomd" && w.has(n, "clcomd down") {
			return Answer{Stderr: "0513-017 The clcomd Subsystem could not be started.\n", Code: 1}
		}
		return w.startSubsystem(s)
	}
	if name == ksys.DaemonName && w.hung(n) {
		// A hung daemon takes no request and ignores SIGTERM. Only "stopsrc -c" ends it, by a kill after killDelay.
		if !slices.Contains(args, "-c") {
			return Answer{Hang: true}
		}
		if s.State == stateActive {
			s.State, s.Next, s.At = stateStopping, stateDown, w.Now+killDelay.Milliseconds()
		}
	}
	return w.stopSubsystem(s, slices.Contains(args, "-f") || slices.Contains(args, "-c"))
}

// clcmdRule is the line of dashes around a node's name in clcmd's output.
const clcmdRule = "-------------------------------\n"

// clcmd runs a command on every node of the cluster that is up and can be
// reached, the last node first as in the paper's figures. It goes through
// CAA, which a split of the RSCT domain need not cut.
func (w *World) clcmd(c Call, n *Node, args []string) Answer {
	if len(args) == 0 {
		return Answer{Stderr: "usage: clcmd command\n", Code: 1}
	}
	if w.Cluster == nil {
		return Answer{Stderr: "clcmd: This node is not part of a cluster.\n", Code: 1}
	}
	var a Answer
	for _, m := range slices.Backward(w.Nodes) {
		if m != n && !m.reachable() {
			continue
		}
		one := w.Exec(Call{Node: m.Name, Argv: args, Scope: c.Scope, Files: c.Files})
		if one.Hang {
			return Answer{Hang: true}
		}
		a.Stdout += "\n" + clcmdRule + "NODE " + w.FQDN(m) + "\n" + clcmdRule + one.Stdout + one.Stderr
		a.Code = max(a.Code, one.Code)
	}
	return a
}

// clrsh runs a command on another node through clcomd.
func (w *World) clrsh(c Call, n *Node, args []string) Answer {
	if len(args) < 2 {
		return Answer{Stderr: "usage: cl_rsh node command\n", Code: 1}
	}
	m := w.Node(args[0])
	if m == nil && w.Cluster != nil {
		m = w.member(args[0])
	}
	if m == nil {
		return Answer{Code: 1}
	}
	if !m.reachable() || !n.reachable() {
		return Answer{Code: 1}
	}
	return w.Exec(Call{Node: m.Name, Argv: args[1:], Scope: c.Scope, Files: c.Files})
}

// clRGinfoRule is the line of dashes of clRGinfo; its length is an assumption.
const clRGinfoRule = "-----------------------------------------------------------------------------\n"

func (w *World) clRGinfo(n *Node, args []string) Answer {
	if w.Cluster == nil || n.Manager == managerStopped || !strings.HasPrefix(n.Manager, "ST_") {
		return Answer{
			Stderr: "Cluster IPC error: The cluster manager on node " + n.Name +
				" is in ST_INIT or NOT_CONFIGURED state and cannot process the IPC request.\n", Code: 1,
		}
	}
	var b strings.Builder
	if slices.Contains(args, "-s") || slices.Contains(args, "-c") {
		for _, g := range w.Groups {
			for _, p := range g.Nodes {
				fmt.Fprintf(&b, "%s:%s:%s:non-concurrent:OFAN:FNPN:NFB:\n", g.Name, p.State, w.Node(p.Node).label())
			}
		}
		return Answer{Stdout: b.String()}
	}
	row := func(group, state, node string) {
		b.WriteString(strings.TrimRight(fmt.Sprintf("%-28s %-16s %-14s", group, state, node), " ") + "\n")
	}
	b.WriteString(clRGinfoRule)
	row("Group Name", "State", "Node")
	b.WriteString(clRGinfoRule)
	for _, g := range w.Groups {
		name := g.Name
		for _, p := range g.Nodes {
			row(name, p.State, w.Node(p.Node).label())
			name = ""
		}
	}
	return Answer{Stdout: b.String()}
}

// domainState returns the OpState of the peer domain on a node.
func (w *World) domainState(n *Node) string {
	switch {
	case w.has(n, "domain pending"):
		return "Pending online"
	case w.Peer.Online && !w.has(n, "domain offline"):
		return "Online"
	}
	return "Offline"
}

func (w *World) rpdomain(n *Node, verb string, args []string) Answer {
	if verb == "lsrpdomain" {
		if w.Peer.Name == "" {
			return Answer{}
		}
		width := max(len(w.Peer.Name), 4)
		return Answer{Stdout: fmt.Sprintf("%-*s %-14s %-17s %-13s %-6s %s\n",
			width, "Name", "OpState", "RSCTActiveVersion", "MixedVersions", "TSPort", "GSPort") +
			fmt.Sprintf("%-*s %-14s %-17s %-13s %-6s %s\n",
				width, w.Peer.Name, w.domainState(n), "3.2.4.0", "No", "12347", "12348")}
	}
	namesDomain := len(args) > 0 && args[len(args)-1] == w.Peer.Name
	if w.Peer.Name == "" || !namesDomain {
		return Answer{Stderr: verb + ": 2632-047 The peer domain does not exist.\n", Code: 2}
	}
	if verb == "startrpdomain" {
		w.Peer.Online = true
		w.Faults = slices.DeleteFunc(w.Faults, func(f Fault) bool { return strings.HasPrefix(f.What, "domain ") })
		return Answer{Took: 5 * time.Second}
	}
	// On a domain that CAA made, stoprpdomain does nothing while the PowerHA
	// cluster exists.
	if w.Cluster == nil {
		w.Peer.Online = false
	}
	return Answer{Took: 2 * time.Second}
}

func (w *World) chrsrc(c Call, n *Node, args []string) Answer {
	switch {
	case !slices.Equal(args, []string{"-c", "IBM.VMR_SITE", "ClusterType=HA"}):
		return Answer{Stderr: "chrsrc: 2612-001 bad arguments\n", Code: 1}
	case c.Scope != "2": // 2 selects the peer domain.
		return Answer{Stderr: "chrsrc: 2612-024 Could not authenticate user.\n", Code: 1}
	case w.LeaderOf(n) != n.Name:
		return Answer{Stderr: "chrsrc: 2645-300 the change is accepted on the group leader only\n", Code: 1}
	}
	w.KsysHA = true
	return Answer{}
}

// ps prints what "ps -A -o pid,ppid,time" does. A daemon that works uses 1% of a processor.
func ps(n *Node) Answer {
	out := "     PID     PPID        TIME\n"
	for _, s := range n.Subsys {
		if s.PID != 0 {
			out += fmt.Sprintf("%8d %8d %11s\n", s.PID, 1, time.UnixMilli(s.Worked/100).UTC().Format(time.TimeOnly))
		}
	}
	return Answer{Stdout: out}
}

func lslpp(n *Node, args []string) Answer {
	if len(args) == 0 {
		return Answer{Code: 1}
	}
	name := args[len(args)-1]
	if !slices.Contains(n.Filesets, name) {
		return Answer{Stderr: "lslpp: 0504-132  Fileset " + name + " not installed.\n", Code: 1}
	}
	version := "1.3.0.2"
	if strings.HasPrefix(name, "cluster.") {
		version = "7.2.2.1"
	}
	return Answer{Stdout: "#Fileset:Level:PTF Id:State:Type:Description:EFIX Locked\n" +
		"/usr/lib/objrepos:" + name + ":" + version + "::COMMITTED:I:simulated fileset:\n"}
}
