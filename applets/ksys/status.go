// This file turns an Observation into the report of ksysstatus. It does no I/O. In a healthy cluster, all nodes agree
// on one group leader (the node that RSCT has elected), PowerHA's resource group is online on that node (its "owner"),
// and the KSYS daemon is active everywhere.
//
// The inputs come from AIX commands: clcmd runs a command on all nodes, clRGinfo lists PowerHA's resource groups, and
// ksysmgr shows the configuration of KSYS. The "flag file" tells our startup monitor that it has already made PowerHA
// run the start script on this node. One that is left over could make PowerHA skip that script.

package ksys

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Observation holds all inputs of the status. Anything that could not be queried is
// unknown, which never counts as healthy.
type Observation struct {
	Time time.Time
	// ClusterName and ClusterType are PowerHA's. The name is "" if it is unknown. The type is NSC (a standard cluster)
	// or LC (a linked one).
	ClusterName, ClusterType string
	// Defined are the cluster's nodes, nil when unknown.
	Defined []string
	// Members say which host each node runs on, as far as that is known.
	Members []Member
	// Reached says that clcmd has worked. A node without an answer then counts as missing, and not as unknown.
	Reached bool
	// Nodes has the answer of each node that has given one.
	Nodes []NodeView
	// Groups is the answer of clRGinfo; GroupsKnown says that there was one.
	Groups      []GroupState
	GroupsKnown bool
	// Ksys is the answer of ksysmgr; KsysWhy says why there is none.
	Ksys    KsysCluster
	KsysWhy string
	// Local is this node. Flag is the verdict on its flag file, and FlagKnown says that the file could be looked up.
	Local     string
	Flag      FlagVerdict
	FlagKnown bool
}

// NodeView is one node's own answer.
type NodeView struct {
	// Name is the full name, as clcmd prints it.
	Name string
	// Manager is the state of the cluster manager, "" when unknown.
	Manager string
	// ForcedDown are the nodes that it lists as stopped with "unmanage".
	ForcedDown []string
	Daemon     Daemon
	// Silent says that the active daemon did not answer. Otherwise ProbeWhy, if set, says why it could not be asked.
	Silent   bool
	ProbeWhy string
	// Leader is the group leader that the node names, "" when unknown.
	Leader string
	// DomainOffline says that the node's peer domain is not online, so that it has no leader, whichever it names.
	DomainOffline bool
	// Faults are what is wrong with the node's files. FaultsWhy, if set, says why it could not be asked for them.
	Faults    []string
	FaultsWhy string
}

// Health is the result of a check.
type Health int

// These are the results, from the best to the worst.
const (
	HealthOK Health = iota
	HealthUnknown
	HealthWarn
	HealthFail
)

// String returns the word used in the table and in JSON.
func (h Health) String() string { return [...]string{"ok", "unknown", "warn", "fail"}[h] }

// MarshalText implements encoding.TextMarshaler.
func (h Health) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// Check is the result of one check.
type Check struct {
	// ID is for programs, and Name for people.
	ID     string `json:"id"`
	Name   string `json:"name"`
	Result Health `json:"result"`
	Detail string `json:"detail"`
}

// checks run in this order, because later ones use the leader and the owner that earlier ones have found.
var checks = []struct {
	id, name string
	run      func(*checker) Check
}{
	{"C1", "cluster managers", (*checker).checkManagers},
	{"C2", "group leader", (*checker).checkLeaders},
	{"C3", "resource group", (*checker).checkGroup},
	{"C4", "group on the leader", (*checker).checkGroupOnLeader},
	{"C5", "KSYS daemons", (*checker).checkDaemons},
	{"C6", "KSYS configuration", (*checker).checkKsys},
	{"C7", "flag file", (*checker).checkFlag},
	{"C8", "files and settings", (*checker).checkFiles},
	{"C9", "takeover", (*checker).checkTakeover},
}

// finding returns the result of a check with a single finding.
func finding(h Health, format string, args ...any) Check {
	return Check{Result: h, Detail: fmt.Sprintf(format, args...)}
}

// add records a finding. The worst one decides the result.
func (c *Check) add(h Health, format string, args ...any) {
	c.Result = max(c.Result, h)
	if c.Detail != "" {
		c.Detail += "; "
	}
	c.Detail += fmt.Sprintf(format, args...)
}

// Report is the judged status.
type Report struct {
	Version int           `json:"version"`
	Time    time.Time     `json:"time"`
	Cluster ReportCluster `json:"cluster"`
	Nodes   []ReportNode  `json:"nodes"`
	Checks  []Check       `json:"checks"`
	Result  Health        `json:"result"`
}

// ReportCluster is the cluster in a Report; nil is unknown.
type ReportCluster struct {
	Name   *string     `json:"name"`
	Type   *string     `json:"type"`
	Leader *string     `json:"leader"`
	RG     ReportGroup `json:"rg"`
}

// ReportGroup is the resource group in a Report; nil is unknown.
type ReportGroup struct {
	Name  string  `json:"name"`
	Node  *string `json:"node"`
	State *string `json:"state"`
}

// ReportNode is one node in a Report; nil is unknown.
type ReportNode struct {
	Name    string  `json:"name"`
	FQDN    *string `json:"fqdn"`
	Manager *string `json:"clstrmgr"`
	VMR     *string `json:"vmr"`
	PID     *int    `json:"pid"`
	Leader  *bool   `json:"leader"`
	RG      *string `json:"rg"`
}

// ExitCode is the exit status of ksysstatus.
func (r Report) ExitCode() int {
	return [...]int{HealthOK: 0, HealthWarn: 1, HealthFail: 2, HealthUnknown: 3}[r.Result]
}

// checker holds what several checks need.
type checker struct {
	o         Observation
	names     []string // of the nodes, as first labels, sorted
	views     map[string]NodeView
	states    map[string]string // of the resource group
	leader    string
	owner     string // where the group is ONLINE, if on one node
	preconfig bool   // see Judge
	// unmatched is true if a host answers that is not known as a node, while a node has no
	// answer. They may be the same machine, so the node does not count as missing.
	unmatched bool
}

// nodeOf returns the name of the node that runs on a host.
func (ck *checker) nodeOf(host string) string {
	for _, m := range ck.o.Members {
		if m.IsHost(host) {
			return ShortName(m.Name)
		}
	}
	return ShortName(host)
}

// missing reports whether a node would have answered if it were there.
func (ck *checker) missing(node string) bool {
	_, answered := ck.views[node]
	return !answered && ck.o.Reached && !ck.unmatched
}

// unmanaged reports whether any node lists this one as stopped with "unmanage".
func (ck *checker) unmanaged(node string) bool {
	return slices.ContainsFunc(ck.o.Nodes, func(v NodeView) bool {
		return slices.ContainsFunc(v.ForcedDown, func(name string) bool { return ShortName(name) == node })
	})
}

// Judge makes a report of an observation. preconfig asks for the stricter check before KSYS is configured: a daemon
// that is not active is then a failure on any node, and not only on the owner.
func Judge(o Observation, preconfig bool) Report {
	ck := checker{o: o, views: map[string]NodeView{}, states: map[string]string{}, preconfig: preconfig}
	add := func(name string) string {
		name = ShortName(name)
		if name != "" && !slices.Contains(ck.names, name) {
			ck.names = append(ck.names, name)
		}
		return name
	}
	for _, n := range o.Defined {
		add(n)
	}
	for _, g := range o.Groups {
		if g.Group == ResourceGroup {
			ck.states[add(g.Node)] = g.State
		}
	}
	known := len(ck.names)
	for _, v := range o.Nodes {
		ck.views[add(ck.nodeOf(v.Name))] = v
	}
	unknownHostAnswers := len(ck.names) > known
	nodeWithoutAnswer := len(ck.names) > len(ck.views)
	ck.unmatched = unknownHostAnswers && nodeWithoutAnswer
	slices.Sort(ck.names)
	r := Report{Version: 1, Time: o.Time.UTC()}
	for _, kind := range checks {
		c := kind.run(&ck)
		c.ID, c.Name = kind.id, kind.name
		r.Checks = append(r.Checks, c)
		r.Result = max(r.Result, c.Result)
	}
	r.Cluster = ck.cluster()
	for _, n := range ck.names {
		r.Nodes = append(r.Nodes, ck.node(n))
	}
	return r
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// cluster describes the cluster. It shows the resource group on the first node where it is online, or else on the last
// one where it is not offline.
func (ck *checker) cluster() ReportCluster {
	c := ReportCluster{
		Name: nilIfEmpty(ck.o.ClusterName), Type: nilIfEmpty(ksysType(ck.o.ClusterType)),
		Leader: nilIfEmpty(ck.leader), RG: ReportGroup{Name: ResourceGroup},
	}
	for _, n := range ck.names {
		if s := ck.states[n]; s != "" && s != "OFFLINE" {
			c.RG.Node, c.RG.State = nilIfEmpty(n), nilIfEmpty(s)
			if s == "ONLINE" {
				break
			}
		}
	}
	if c.RG.State == nil && len(ck.states) > 0 {
		c.RG.State = nilIfEmpty("OFFLINE")
	}
	return c
}

// ksysType returns KSYS's word for PowerHA's cluster type.
func ksysType(t string) string {
	switch strings.ToUpper(t) {
	case "NSC", "STANDARD", "HA":
		return "HA"
	case "LC", "LINKED", "SC", "STRETCHED", "DR":
		return "DR"
	}
	return t
}

func (ck *checker) node(name string) ReportNode {
	v := ck.views[name]
	n := ReportNode{
		Name: name, FQDN: nilIfEmpty(v.Name), Manager: nilIfEmpty(v.Manager), RG: nilIfEmpty(ck.states[name]),
	}
	if v.Daemon.State != DaemonUnknown {
		n.VMR = nilIfEmpty(v.Daemon.State.String())
		n.PID = &v.Daemon.PID
	}
	if v.Leader != "" {
		is := SameHost(v.Leader, v.Name)
		n.Leader = &is
	}
	return n
}

// checkManagers checks that every cluster manager is stable.
func (ck *checker) checkManagers() Check {
	var c Check
	if len(ck.names) == 0 {
		c.add(HealthUnknown, "no node is known")
	}
	for _, n := range ck.names {
		v, ok := ck.views[n]
		switch {
		case ck.missing(n):
			c.add(HealthFail, "%s does not answer", n)
		case !ok || v.Manager == "":
			c.add(HealthUnknown, "the state of %s is unknown", n)
		case v.Manager == "ST_RP_RUNNING", v.Manager == "ST_BARRIER", v.Manager == "ST_CBARRIER":
			// PowerHA is in the middle of an event, which normally passes.
			c.add(HealthWarn, "%s is %s", n, v.Manager)
		case v.Manager != "ST_STABLE":
			c.add(HealthFail, "%s is %s", n, v.Manager)
		case ck.unmanaged(n):
			c.add(HealthFail, "%s was stopped with MANAGE=unmanage", n)
		}
	}
	return c
}

// checkLeaders checks that all nodes name one group leader. It sets ck.leader, unless they disagree.
func (ck *checker) checkLeaders() Check {
	unknown, offline := "", ""
	for _, n := range ck.names {
		v := ck.views[n]
		if ck.missing(n) {
			continue // checkManagers reports the missing node.
		}
		switch {
		case v.DomainOffline:
			offline = n
		case v.Leader == "":
			unknown = n
		case ck.leader == "":
			ck.leader = v.Leader
		case !SameHost(ck.leader, v.Leader):
			other := ck.leader
			ck.leader = ""
			return finding(HealthFail, "the peer domain is split: both %s and %s are leaders", other, v.Leader)
		}
	}
	switch {
	case offline != "":
		return finding(HealthFail, "the peer domain is not online on %s; see lsrpdomain there", offline)
	case ck.leader == "":
		return finding(HealthUnknown, "no node reports a group leader")
	case unknown != "":
		return finding(HealthUnknown, "%s reports no group leader", unknown)
	}
	return Check{}
}

// checkGroup checks that the resource group is online on exactly one node. If so, it sets ck.owner.
func (ck *checker) checkGroup() Check {
	if !ck.o.GroupsKnown && ck.views[ck.nodeOf(ck.o.Local)].Manager == "ST_INIT" {
		return finding(HealthUnknown, "PowerHA is stopped on this node; run ksysstatus on another one")
	}
	if !ck.o.GroupsKnown {
		return finding(HealthUnknown, "clRGinfo does not answer")
	}
	if len(ck.states) == 0 {
		return finding(HealthFail, "%s is not defined", ResourceGroup)
	}
	var online, moving []string
	for _, n := range ck.names {
		switch s := ck.states[n]; {
		case s == "ONLINE":
			online = append(online, n)
		case strings.Contains(s, "ERROR"):
			return finding(HealthFail, "%s on %s; when the cause is gone, run: %s", s, n, bringOnline)
		case s == "ACQUIRING", s == "RELEASING":
			moving = append(moving, s+" on "+n)
		}
	}
	switch {
	case len(online) > 1:
		return finding(HealthFail, "ONLINE on %s", strings.Join(online, " and "))
	case len(moving) > 0:
		return finding(HealthWarn, "%s", strings.Join(moving, "; "))
	case len(online) == 0:
		return finding(HealthFail, "not ONLINE on any node; to start it, run: %s", bringOnline)
	}
	ck.owner = online[0]
	return Check{}
}

// checkGroupOnLeader checks that the group is where the leader is.
func (ck *checker) checkGroupOnLeader() Check {
	switch {
	case ck.leader == "":
		return finding(HealthUnknown, "the group leader is unknown")
	case ck.owner == "":
		return finding(HealthUnknown, "no node is known to have %s online", ResourceGroup)
	case ck.nodeOf(ck.leader) == ck.owner:
		return Check{}
	case ck.unmatched:
		return finding(HealthUnknown, "clmgr does not report the host name of %s", ck.owner)
	case ck.views[ck.nodeOf(ck.leader)].Manager == "ST_INIT":
		return finding(HealthWarn, "%s stands in for %s, whose PowerHA is stopped", ck.owner, ck.nodeOf(ck.leader))
	}
	return finding(HealthFail, "%s is on %s, but the group leader is %s",
		ResourceGroup, ck.owner, ck.nodeOf(ck.leader))
}

// checkDaemons checks that the daemon is active everywhere, and answers.
func (ck *checker) checkDaemons() Check {
	var c Check
	if len(ck.names) == 0 {
		return finding(HealthUnknown, "no node is known")
	}
	for _, n := range ck.names {
		v := ck.views[n]
		ifDown := HealthWarn
		if n == ck.owner || n == ck.nodeOf(ck.leader) || ck.preconfig {
			ifDown = HealthFail
		}
		switch {
		case ck.missing(n):
			c.add(ifDown, "%s does not answer", n)
		case v.Daemon.State == DaemonUnknown:
			c.add(HealthUnknown, "the state of %s is unknown", n)
		case v.Daemon.State != DaemonActive:
			c.add(ifDown, "%s is %s", n, v.Daemon.State)
		case v.Silent:
			c.add(HealthWarn, "%s is active but does not answer (busy or hung)", n)
		case v.ProbeWhy != "":
			c.add(HealthUnknown, "%s is active but could not be asked (%s)", n, v.ProbeWhy)
		}
	}
	return c
}

// checkKsys checks that ksysmgr knows the cluster by its name and type.
func (ck *checker) checkKsys() Check {
	hint := "; see " + ConfigXML
	switch k := ck.o.Ksys; {
	case ck.o.KsysWhy == noCluster:
		return finding(HealthFail, "ksysmgr has no cluster%s", hint)
	case ck.o.KsysWhy != "":
		return finding(HealthUnknown, "ksysmgr: %s", ck.o.KsysWhy)
	case ck.o.ClusterName == "":
		return finding(HealthUnknown, "the name of the PowerHA cluster is unknown")
	case k.Name != ck.o.ClusterName:
		return finding(HealthFail, "ksysmgr says %s, but PowerHA says %s%s", k.Name, ck.o.ClusterName, hint)
	case !strings.EqualFold(k.Type, ksysType(ck.o.ClusterType)):
		return finding(HealthFail, "ksysmgr says type %s, but PowerHA says %s%s",
			k.Type, ksysType(ck.o.ClusterType), hint)
	}
	return Check{}
}

// checkFlag checks that there is no flag file on this node, unless the group has just come here. The long-running
// monitor removes the file only after the stabilization interval.
func (ck *checker) checkFlag() Check {
	state := ck.states[ck.nodeOf(ck.o.Local)]
	switch {
	case !ck.o.FlagKnown:
		return finding(HealthUnknown, "cannot read the state directory")
	case ck.o.Flag == FlagAbsent, ck.o.Flag == FlagFresh && (state == "ACQUIRING" || state == "ONLINE"):
		return Check{}
	}
	return finding(HealthWarn, "%s flag file on %s", ck.o.Flag, FirstLabel(ck.o.Local))
}

// JSON is the report as one document with a line end.
func (r Report) JSON() []byte {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		panic(err) // plain data
	}
	return append(b, '\n')
}

// Table is the report for people.
func (r Report) Table() string {
	text := func(s *string) string {
		if s == nil {
			return "-"
		}
		return *s
	}
	leader := FirstLabel(text(r.Cluster.Leader))
	var b strings.Builder
	fmt.Fprintf(&b, "CLUSTER %s  TYPE %s  LEADER %s  RG %s\n",
		text(r.Cluster.Name), text(r.Cluster.Type), leader, r.Cluster.RG.Name)
	width := 10
	for _, n := range r.Nodes {
		width = max(width, len(n.Name)+2)
	}
	row := func(f ...string) {
		line := fmt.Sprintf("%-*s %-13s %-12s %-10s %-7s %s", width, f[0], f[1], f[2], f[3], f[4], f[5])
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	row("NODE", "CLUSTER-MGR", "IBM.VMR", "PID", "LEADER", "RG")
	for _, n := range r.Nodes {
		pid, isLeader := "-", "-"
		if n.PID != nil && *n.PID > 0 {
			pid = fmt.Sprint(*n.PID)
		}
		if n.Leader != nil {
			isLeader = "no"
			if *n.Leader {
				isLeader = "yes"
			}
		}
		row(n.Name, text(n.Manager), text(n.VMR), pid, isLeader, text(n.RG))
	}
	b.WriteString("\n")
	for _, c := range r.Checks {
		b.WriteString(strings.TrimSpace(fmt.Sprintf("%-20s %-8s %s", c.Name, c.Result, c.Detail)) + "\n")
	}
	fmt.Fprintf(&b, "RESULT %s\n", r.Result)
	return b.String()
}
