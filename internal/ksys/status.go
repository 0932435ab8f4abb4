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
	// Cluster is PowerHA's; Name is "" when unknown. Type is NSC or LC.
	ClusterName, ClusterType string
	// Defined are the cluster's nodes, nil when unknown.
	Defined []string
	// Members say which host each node runs on, as far as that is known.
	Members []Member
	// Reached says that clcmd worked: then a node without an answer is not
	// there, instead of unknown.
	Reached bool
	Nodes   []NodeView
	// Groups is the answer of clRGinfo; GroupsKnown says that there was one.
	Groups      []GroupState
	GroupsKnown bool
	// Ksys is the answer of ksysmgr; KsysWhy says why there is none.
	Ksys    KsysCluster
	KsysWhy string
	// Local is this node; Flag its flag file.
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
	Daemon  Daemon
	// Silent says that the active daemon did not answer. Otherwise ProbeWhy, if set, says why it could not be asked.
	Silent   bool
	ProbeWhy string
	// Leader is the group leader that the node names, "" when unknown.
	Leader string
}

// Health is the result of a check.
type Health int

// The results.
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
	ID     string `json:"id"`
	Result Health `json:"result"`
	Detail string `json:"detail"`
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

// judge holds what several checks need.
type judge struct {
	o         Observation
	names     []string // of the nodes, as first labels, sorted
	views     map[string]NodeView
	states    map[string]string // of the resource group
	leader    string
	owner     string // where the group is ONLINE, if on one node
	preconfig bool
	// unmatched is true if a host answers that is not known as a node, while a node has no
	// answer. They may be the same machine, so the node does not count as missing.
	unmatched bool
}

// nodeOf returns the name of the node that runs on a host.
func (j *judge) nodeOf(host string) string {
	for _, m := range j.o.Members {
		if m.IsHost(host) {
			return ShortName(m.Name)
		}
	}
	return ShortName(host)
}

// missing reports whether a node would have answered if it were there.
func (j *judge) missing(node string) bool {
	_, answered := j.views[node]
	return !answered && j.o.Reached && !j.unmatched
}

// Judge makes a report of an observation. With preconfig a standby node
// without an active daemon is a failure: KSYS must not be configured then.
func Judge(o Observation, preconfig bool) Report {
	j := judge{o: o, views: map[string]NodeView{}, states: map[string]string{}, preconfig: preconfig}
	add := func(name string) string {
		name = ShortName(name)
		if name != "" && !slices.Contains(j.names, name) {
			j.names = append(j.names, name)
		}
		return name
	}
	for _, n := range o.Defined {
		add(n)
	}
	for _, g := range o.Groups {
		if g.Group == ResourceGroup {
			j.states[add(g.Node)] = g.State
		}
	}
	known := len(j.names)
	for _, v := range o.Nodes {
		j.views[add(j.nodeOf(v.Name))] = v
	}
	j.unmatched = len(j.names) > known && len(j.names) > len(j.views)
	slices.Sort(j.names)
	r := Report{Version: 1, Time: o.Time.UTC()}
	r.Checks = []Check{j.checkManagers(), j.checkLeaders(), j.checkGroup(), j.checkGroupOnLeader(), j.checkDaemons(),
		j.checkKsys(), j.checkFlag()}
	for _, c := range r.Checks {
		r.Result = max(r.Result, c.Result)
	}
	r.Cluster = j.cluster()
	for _, n := range j.names {
		r.Nodes = append(r.Nodes, j.node(n))
	}
	return r
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func (j *judge) cluster() ReportCluster {
	c := ReportCluster{
		Name: nilIfEmpty(j.o.ClusterName), Type: nilIfEmpty(kind(j.o.ClusterType)), Leader: nilIfEmpty(j.leader),
		RG: ReportGroup{Name: ResourceGroup},
	}
	for _, n := range j.names {
		if s := j.states[n]; s != "" && s != "OFFLINE" {
			c.RG.Node, c.RG.State = nilIfEmpty(n), nilIfEmpty(s)
			if s == "ONLINE" {
				break
			}
		}
	}
	if c.RG.State == nil && len(j.states) > 0 {
		c.RG.State = nilIfEmpty("OFFLINE")
	}
	return c
}

// kind is KSYS's word for PowerHA's cluster type.
func kind(t string) string {
	switch strings.ToUpper(t) {
	case "NSC", "STANDARD", "HA":
		return "HA"
	case "LC", "LINKED", "SC", "STRETCHED", "DR":
		return "DR"
	}
	return t
}

func (j *judge) node(name string) ReportNode {
	v := j.views[name]
	n := ReportNode{
		Name: name, FQDN: nilIfEmpty(v.Name), Manager: nilIfEmpty(v.Manager), RG: nilIfEmpty(j.states[name]),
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

// checkManagers is C1: every cluster manager is stable.
func (j *judge) checkManagers() Check {
	c := Check{ID: "C1"}
	if len(j.names) == 0 {
		c.add(HealthUnknown, "no node is known")
	}
	for _, n := range j.names {
		v, ok := j.views[n]
		switch {
		case j.missing(n):
			c.add(HealthFail, "%s does not answer", n)
		case !ok || v.Manager == "":
			c.add(HealthUnknown, "%s unknown", n)
		case v.Manager == "ST_RP_RUNNING", v.Manager == "ST_BARRIER", v.Manager == "ST_CBARRIER":
			c.add(HealthWarn, "%s is %s", n, v.Manager)
		case v.Manager != "ST_STABLE":
			c.add(HealthFail, "%s is %s", n, v.Manager)
		}
	}
	return c
}

// checkLeaders is C2: all nodes name one group leader.
func (j *judge) checkLeaders() Check {
	unknown := ""
	for _, n := range j.names {
		v := j.views[n]
		if j.missing(n) {
			continue // Check C1 reports the missing node.
		}
		switch {
		case v.Leader == "":
			unknown = n
		case j.leader == "":
			j.leader = v.Leader
		case !SameHost(j.leader, v.Leader):
			other := j.leader
			j.leader = ""
			return Check{"C2", HealthFail, fmt.Sprintf("leaders %s and %s: the domain is split", other, v.Leader)}
		}
	}
	switch {
	case j.leader == "":
		return Check{"C2", HealthUnknown, "no node names a group leader"}
	case unknown != "":
		return Check{"C2", HealthUnknown, unknown + " names no group leader"}
	}
	return Check{ID: "C2"}
}

// checkGroup is C3: the resource group is online on exactly one node.
func (j *judge) checkGroup() Check {
	if !j.o.GroupsKnown {
		return Check{"C3", HealthUnknown, "clRGinfo gives no answer"}
	}
	if len(j.states) == 0 {
		return Check{"C3", HealthFail, ResourceGroup + " is not defined"}
	}
	var online, moving []string
	for _, n := range j.names {
		switch s := j.states[n]; {
		case s == "ONLINE":
			online = append(online, n)
		case strings.Contains(s, "ERROR"):
			return Check{"C3", HealthFail, s + " on " + n}
		case s == "ACQUIRING", s == "RELEASING":
			moving = append(moving, s+" on "+n)
		}
	}
	switch {
	case len(online) > 1:
		return Check{"C3", HealthFail, "ONLINE on " + strings.Join(online, " and ")}
	case len(moving) > 0:
		return Check{"C3", HealthWarn, strings.Join(moving, "; ")}
	case len(online) == 0:
		return Check{"C3", HealthFail, "ONLINE on no node"}
	}
	j.owner = online[0]
	return Check{ID: "C3"}
}

// checkGroupOnLeader is C4: the group is where the leader is.
func (j *judge) checkGroupOnLeader() Check {
	switch {
	case j.leader == "" || j.owner == "":
		return Check{"C4", HealthUnknown, "group leader or owner of " + ResourceGroup + " unknown"}
	case j.nodeOf(j.leader) == j.owner:
		return Check{ID: "C4"}
	case j.unmatched:
		return Check{"C4", HealthUnknown, "clmgr does not tell the host of " + j.owner}
	}
	return Check{"C4", HealthFail,
		fmt.Sprintf("%s is on %s, the group leader is %s", ResourceGroup, j.owner, j.nodeOf(j.leader))}
}

// checkDaemons is C5: the daemon is active everywhere, and answers.
func (j *judge) checkDaemons() Check {
	c := Check{ID: "C5"}
	if len(j.names) == 0 {
		return Check{"C5", HealthUnknown, "no node is known"}
	}
	for _, n := range j.names {
		v := j.views[n]
		ifDown := HealthWarn
		if n == j.owner || j.preconfig {
			ifDown = HealthFail
		}
		switch {
		case j.missing(n):
			c.add(ifDown, "%s not there", n)
		case v.Daemon.State == DaemonUnknown:
			c.add(HealthUnknown, "%s unknown", n)
		case v.Daemon.State != DaemonActive:
			c.add(ifDown, "%s %s", n, v.Daemon.State)
		case v.Silent:
			c.add(HealthWarn, "%s is active but does not answer (busy or hung)", n)
		case v.ProbeWhy != "":
			c.add(HealthUnknown, "%s is active but could not be asked (%s)", n, v.ProbeWhy)
		}
	}
	return c
}

// checkKsys is C6: ksysmgr knows the cluster by its name and type.
func (j *judge) checkKsys() Check {
	hint := ", see " + ConfigXML
	switch k := j.o.Ksys; {
	case j.o.KsysWhy == noCluster:
		return Check{"C6", HealthFail, "ksysmgr knows no cluster" + hint}
	case j.o.KsysWhy != "":
		return Check{"C6", HealthUnknown, "ksysmgr: " + j.o.KsysWhy}
	case j.o.ClusterName == "":
		return Check{"C6", HealthUnknown, "name of the PowerHA cluster unknown"}
	case k.Name != j.o.ClusterName:
		return Check{"C6", HealthFail, fmt.Sprintf("ksysmgr says %s, PowerHA %s%s", k.Name, j.o.ClusterName, hint)}
	case !strings.EqualFold(k.Type, kind(j.o.ClusterType)):
		return Check{"C6", HealthFail,
			fmt.Sprintf("ksysmgr says type %s, PowerHA %s%s", k.Type, kind(j.o.ClusterType), hint)}
	}
	return Check{ID: "C6"}
}

// checkFlag is C7: there is no flag file on this node, unless it is acquiring.
func (j *judge) checkFlag() Check {
	state := j.states[j.nodeOf(j.o.Local)]
	switch {
	case !j.o.FlagKnown:
		return Check{"C7", HealthUnknown, "state folder cannot be read"}
	case j.o.Flag == FlagAbsent, j.o.Flag == FlagFresh && state == "ACQUIRING":
		return Check{ID: "C7"}
	}
	return Check{"C7", HealthWarn, j.o.Flag.String() + " flag file on " + FirstLabel(j.o.Local)}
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
		pid, is := "-", "-"
		if n.PID != nil && *n.PID > 0 {
			pid = fmt.Sprint(*n.PID)
		}
		if n.Leader != nil {
			is = "no"
			if *n.Leader {
				is = "yes"
			}
		}
		row(n.Name, text(n.Manager), text(n.VMR), pid, is, text(n.RG))
	}
	b.WriteString("CHECKS")
	for _, c := range r.Checks {
		fmt.Fprintf(&b, " %s %s ", c.ID, c.Result)
	}
	fmt.Fprintf(&b, "    RESULT %s\n", r.Result)
	for _, c := range r.Checks {
		if c.Result != HealthOK {
			fmt.Fprintf(&b, "%s %s: %s\n", c.ID, c.Result, c.Detail)
		}
	}
	return b.String()
}
