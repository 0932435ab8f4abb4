// Package explain turns a cluster.conf into a page that says what it does:
// who is in the cluster and how many votes that takes, who fences whom and
// how, what each service consists of, and what happens on each kind of
// failure. The same page is text, JSON or a picture (SVG).
//
//	page := explain.New(doc, resource.Builtin())
//	page.Text(os.Stdout)
//
// The package does not validate the file. Package config does that, and the page lists its findings at the end.
// Secrets are left out.
package explain

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Page is the explanation of one file.
type Page struct {
	Cluster   string `json:"cluster"`
	Version   int    `json:"config_version"`
	ClusterID int    `json:"cluster_id"`
	Multicast string `json:"multicast"`

	Nodes   []Node    `json:"nodes"`
	Quorum  Quorum    `json:"quorum"`
	Disk    *Disk     `json:"quorum_disk,omitempty"`
	Devices []Device  `json:"fence_devices"`
	Failure Detection `json:"node_failure"`
	// ZVMLosses has a sentence on the loss of each site, z/VM system, other host and link.
	ZVMLosses []string  `json:"zvm_losses,omitempty"`
	Domains   []Domain  `json:"failover_domains"`
	Services  []Service `json:"services"`
	// Findings are what is wrong or dangerous, one line each.
	Findings []string `json:"findings"`
	// Matrix is for the picture; it says nothing that the other fields do not.
	Matrix *Matrix `json:"-"`
}

// Node is a member of the cluster.
type Node struct {
	Name    string   `json:"name"`
	ID      int      `json:"nodeid"`
	Votes   int      `json:"votes"`
	AltName string   `json:"altname,omitempty"`
	Methods []Method `json:"fence_methods"`
	Unfence []Use    `json:"unfence"`
	// Attributes are "name=value". Capacity is as the file has it.
	Attributes []string `json:"attributes,omitempty"`
	Capacity   string   `json:"capacity,omitempty"`
}

// Method is a way to fence a node; all its devices must succeed.
type Method struct {
	Name    string `json:"name"`
	Devices []Use  `json:"devices"`
}

// Use is a use of a fence device.
type Use struct {
	Device string   `json:"device"`
	Agent  string   `json:"agent"`
	Args   []string `json:"args"`
}

// Device is a fence device.
type Device struct {
	Name  string   `json:"name"`
	Agent string   `json:"agent"`
	Args  []string `json:"args"`
	// Fences are the nodes that use it.
	Fences []string `json:"fences"`
}

// Quorum is the arithmetic of votes.
type Quorum struct {
	Expected    int    `json:"expected_votes"`
	ExpectedWhy string `json:"expected_votes_source"`
	NodeVotes   int    `json:"node_votes"`
	DiskVotes   int    `json:"disk_votes"`
	Quorum      int    `json:"quorum"`
	TwoNode     bool   `json:"two_node"`
	Cases       []Case `json:"cases"`
	// Qnetd is the host of a quorum device on the network. DiskVotes and Case.Disk are about that then.
	Qnetd string `json:"qnetd,omitempty"`
}

// Case describes the effect of a given number of failed nodes.
type Case struct {
	Down    int  `json:"nodes_down"`
	Disk    bool `json:"disk"` // the quorum disk, if there is one, counts
	Votes   int  `json:"votes"`
	Quorate bool `json:"quorate"`
}

// Disk is the quorum disk. Heuristics are programs that test a node's health. Each one that passes adds to the node's
// score, which must reach MinScore.
type Disk struct {
	Where      string   `json:"where"`
	Votes      int      `json:"votes"`
	VotesAuto  bool     `json:"votes_automatic"`
	Interval   string   `json:"interval"`
	TKO        int      `json:"tko"` // how many heartbeats in a row a node may miss
	Evicts     string   `json:"evicts_after"`
	Recovery   string   `json:"new_master_after"`
	MasterWins bool     `json:"master_wins"`
	MinScore   int      `json:"min_score"`
	MaxScore   int      `json:"max_score"`
	Heuristics []string `json:"heuristics"`
	Reboots    bool     `json:"reboots"`
}

// Detection describes how a node failure is detected and handled.
type Detection struct {
	Token        string `json:"token"`
	Consensus    string `json:"consensus"`
	FailDelay    string `json:"post_fail_delay"`
	JoinDelay    string `json:"post_join_delay"`
	Override     string `json:"override_path"`
	OverrideTime string `json:"override_time"`
}

// Domain is a failover domain.
type Domain struct {
	Name       string   `json:"name"`
	Ordered    bool     `json:"ordered"`
	Restricted bool     `json:"restricted"`
	NoFailback bool     `json:"no_failback"`
	Nodes      []string `json:"nodes"` // best first, "name:priority" if ordered
}

// Service is a resource group.
type Service struct {
	ID        string   `json:"id"`
	Domain    string   `json:"domain,omitempty"`
	RunsOn    []string `json:"runs_on"`   // best first
	Elsewhere bool     `json:"elsewhere"` // it may run on other nodes if none of RunsOn is available
	Autostart bool     `json:"autostart"`
	Exclusive bool     `json:"exclusive"`
	Recovery  string   `json:"recovery"`
	Depends   string   `json:"depends,omitempty"`
	Tree      Resource `json:"tree"`
	Addresses []string `json:"addresses"`
	// Copies is "all", a number, or "" for a service that is not a clone.
	Copies string `json:"copies,omitempty"`
	// Promotes are the services whose instance it promotes.
	Promotes []string `json:"promotes,omitempty"`
	// Rules has a sentence on each of its conditions, on its share of the capacity, and on its role.
	Rules []string `json:"rules,omitempty"`
	// StopOrder is the order of the agents' stop actions.
	StopOrder []string  `json:"stop_order"`
	Failures  []Outcome `json:"failures"`
}

// Resource is a node of a service's tree; children are in start order.
type Resource struct {
	ID       string     `json:"id"`
	What     string     `json:"what,omitempty"` // a summary of its parameters
	Checks   []string   `json:"checks,omitempty"`
	Mark     string     `json:"mark,omitempty"` // how it is recovered, if not with its service
	Shared   bool       `json:"shared,omitempty"`
	Children []Resource `json:"children,omitempty"`
}

// Outcome describes the response to one kind of failure.
type Outcome struct {
	When string `json:"when"`
	Then string `json:"then"`
}

// New explains a document with these resource types.
func New(doc *xmldoc.Document, rules resource.Rules) *Page {
	c := config.Decode(doc)
	set := c.Set(rules.Clone())
	// The lists are empty and not nil, so that the JSON has [] instead of null.
	p := &Page{Cluster: c.Name, Version: c.Version, ClusterID: c.Cman.ClusterID, Multicast: c.Cman.Multicast,
		Domains: []Domain{}, Services: []Service{}, Devices: []Device{}, Nodes: []Node{}, Findings: []string{}}
	for _, n := range c.Nodes {
		p.Nodes = append(p.Nodes, node(c, n))
	}
	for _, fd := range c.FenceDevices {
		p.Devices = append(p.Devices, device(c, fd))
	}
	p.Matrix = matrix(c, set)
	p.Quorum = quorum(c)
	p.Disk = disk(c)
	p.Failure = Detection{
		Token:        durationText(c.Totem.Token),
		Consensus:    durationText(c.Totem.Consensus),
		FailDelay:    durationText(c.FenceDaemon.PostFailDelay),
		JoinDelay:    durationText(c.FenceDaemon.PostJoinDelay),
		Override:     c.FenceDaemon.OverridePath,
		OverrideTime: durationText(c.FenceDaemon.OverrideTime),
	}
	// A disaster is the loss of a site, a host or a link. It is played on an imagined cluster with this file.
	disasters := whatif.Cluster{Layout: c.Layout(), Schedule: state.Imagine(c, set)}.AskDisasters()
	for _, a := range whatif.Merge(disasters) {
		p.ZVMLosses = append(p.ZVMLosses, "the cluster "+a.Clause())
	}
	for _, d := range set.Domains {
		p.Domains = append(p.Domains, domain(d))
	}
	for _, n := range set.Tree {
		p.Services = append(p.Services, service(c, set, n, disasters))
	}
	for _, i := range config.Validate(doc, config.Options{Rules: rules}).Issues {
		p.Findings = append(p.Findings, i.String())
	}
	return p
}

// durationText is phrase.Duration for the times of cluster.conf, in which a negative one never ends.
func durationText(d time.Duration) string {
	if d < 0 {
		return "forever"
	}
	return phrase.Duration(d)
}

func node(c *config.Config, n config.Node) Node {
	out := Node{Name: n.Name, ID: n.ID, Votes: n.Votes, Methods: []Method{}, Unfence: uses(c, n.Unfence)}
	out.Capacity = n.Capacity
	for _, a := range n.Attributes {
		out.Attributes = append(out.Attributes, a.Name+"="+config.RedactValue("attribute", a.Name, a.Value))
	}
	if n.AltName != nil {
		out.AltName = n.AltName.Name
	}
	for _, m := range n.Methods {
		out.Methods = append(out.Methods, Method{Name: m.Name, Devices: uses(c, m.Devices)})
	}
	return out
}

func uses(c *config.Config, list []config.Device) []Use {
	out := []Use{}
	for _, d := range list {
		u := Use{Device: d.Name, Agent: "none", Args: shown(d.Args)}
		if fd := c.FenceDevice(d.Name); fd != nil {
			u.Agent = fd.Agent
		}
		out = append(out, u)
	}
	return out
}

// shown returns the arguments as "name=value", without the agent. Arg.String hides the values of secrets.
func shown(args []config.Arg) []string {
	out := []string{}
	for _, a := range args {
		if a.Name != "agent" {
			out = append(out, a.String())
		}
	}
	return out
}

func device(c *config.Config, fd config.FenceDevice) Device {
	d := Device{Name: fd.Name, Agent: fd.Agent, Args: shown(fd.Args), Fences: []string{}}
	for _, n := range c.Nodes {
		for _, m := range n.Methods {
			if slices.ContainsFunc(m.Devices, func(u config.Device) bool { return u.Name == fd.Name }) &&
				!slices.Contains(d.Fences, n.Name) {
				d.Fences = append(d.Fences, n.Name)
			}
		}
	}
	return d
}

// quorum works out the votes with the nodes of most votes failing first: the
// worst case.
func quorum(c *config.Config) Quorum {
	q := Quorum{
		Expected:    c.ExpectedVotes(),
		ExpectedWhy: "the votes of all nodes",
		NodeVotes:   c.NodeVotes(),
		DiskVotes:   c.DeviceVotes(),
		Quorum:      c.Quorum(c.NodeVotes() + c.DeviceVotes()),
		TwoNode:     c.Cman.TwoNode && len(c.Nodes) <= 2,
		Cases:       []Case{},
	}
	if c.Cman.ExpectedVotes > 0 {
		q.ExpectedWhy = "expected_votes of cman"
	} else if c.Qdevice != nil {
		q.ExpectedWhy += " and of the quorum device"
	}
	if c.Qdevice != nil {
		q.Qnetd = c.Qdevice.Host
	}
	votes := make([]int, len(c.Nodes))
	for i, n := range c.Nodes {
		votes[i] = n.Votes
	}
	slices.Sort(votes)
	slices.Reverse(votes)
	const most = 16 // more lines help nobody
	left := c.NodeVotes()
	for down := 0; down < len(votes) && down < most; down++ {
		// The number of votes that make quorum does not fall when members leave, so q.Quorum holds for each case.
		const withDisk, withoutDisk = true, false
		add := func(disk bool, total int) {
			q.Cases = append(q.Cases, Case{Down: down, Disk: disk, Votes: total, Quorate: total >= q.Quorum})
		}
		if c.Quorumd != nil || c.Qdevice != nil {
			add(withDisk, left+c.DeviceVotes())
		}
		add(withoutDisk, left)
		left -= votes[down]
	}
	return q
}

func disk(c *config.Config) *Disk {
	q := c.Quorumd
	if q == nil {
		return nil
	}
	d := &Disk{Where: "label " + q.Label, Votes: q.Votes, VotesAuto: q.VotesAuto,
		Interval: durationText(q.Interval), TKO: q.TKO,
		Evicts: durationText(q.Interval * time.Duration(q.TKO+1)), Recovery: durationText(q.MasterRecovery()),
		MasterWins: q.MasterWins, MinScore: q.MinScore, Heuristics: []string{}, Reboots: q.Reboot}
	if q.Label == "" {
		d.Where = "device " + q.Device
	}
	for _, h := range q.Heuristics {
		d.MaxScore += h.Score
		d.Heuristics = append(d.Heuristics,
			fmt.Sprintf("%s: every %s, down after %s in a row, score %d",
				c.Redactor().Value("heuristic", "program", h.Program),
				durationText(h.Interval), phrase.Count(h.TKO, "failure"), h.Score))
	}
	d.MaxScore = max(d.MaxScore, 1) // Without heuristics, the score is 1 of 1.
	if d.MinScore == 0 {            // The default is more than half.
		d.MinScore = d.MaxScore/2 + 1
	}
	return d
}

func domain(d resource.Domain) Domain {
	out := Domain{
		Name: d.Name, Ordered: d.Ordered, Restricted: d.Restricted, NoFailback: d.NoFailback, Nodes: []string{},
	}
	for _, n := range d.Ranked() {
		s := n.Name
		if d.Ordered {
			s += ":" + strconv.Itoa(n.Priority)
		}
		out.Nodes = append(out.Nodes, s)
	}
	return out
}
