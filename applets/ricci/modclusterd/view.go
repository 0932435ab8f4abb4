// Package modclusterd makes the document that modclusterd and ricci's function
// cluster/status answer with: the cluster, its nodes and its services, as luci
// reads it. Each node makes its own view (View) and tells the others; Merge makes
// one of them all.
//
// luci is the web console, and ricci its agent on each node. "The original" is Red Hat's modclusterd, whose formats
// this package keeps.
package modclusterd

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// Port is modclusterd's TCP port.
	Port = 16851
	// SendInterval is the time between two messages to a node. It is the original's.
	SendInterval = 5 * time.Second
	// SilenceLimit is how long a node may send nothing before it counts as silent. It is the original's.
	SilenceLimit = 8 * time.Second
	// MaxNodes bounds what others send. Our choice.
	MaxNodes = 32
)

// generation is the value of the attribute cluster_version. The original sends it on RHEL 6.
const generation = "6"

// Cluster is the cluster as one node sees it, or the merged view of all nodes.
type Cluster struct {
	// Name is "" where there is no cluster.conf.
	Name    string `json:"name"`
	Alias   string `json:"alias"`
	Version int    `json:"version"`
	// Votes are those present, Quorum those that are needed.
	Votes    int       `json:"votes"`
	Quorum   int       `json:"quorum"`
	Quorate  bool      `json:"quorate"`
	Nodes    []Node    `json:"nodes"`
	Services []Service `json:"services"`
}

// Node is a node of the configuration.
type Node struct {
	Name  string `json:"name"`
	ID    int    `json:"id"`
	Votes int    `json:"votes"`
	// Online says that the machine is up.
	Online bool `json:"online"`
	// Member says that it takes part in the cluster.
	Member bool `json:"member"`
	// Uptime is 0 where nobody knows it.
	Uptime time.Duration `json:"uptime"`
}

// Service is a service or virtual machine of the configuration.
type Service struct {
	Name      string `json:"name"`
	VM        bool   `json:"vm"`
	Running   bool   `json:"running"`
	Failed    bool   `json:"failed"`
	Autostart bool   `json:"autostart"`
	// Node is where it runs, or "".
	Node string `json:"node"`
	// Since is the time since its last change of state.
	Since time.Duration `json:"since"`
}

// Facts holds a node's local information.
type Facts struct {
	// Conf is nil where there is no cluster.conf.
	Conf *config.Config
	// Status is rgmanager's answer, or the engine's; nil if neither answers.
	Status *api.Status
	// Local is this node's name in the configuration, Uptime that of the machine.
	Local  string
	Uptime time.Duration
	Now    time.Time
}

// View returns this node's view of the cluster.
func View(f Facts) *Cluster {
	if f.Conf == nil {
		return &Cluster{}
	}
	c := &Cluster{Name: f.Conf.Name, Alias: f.Conf.Alias, Version: f.Conf.Version}
	st := f.Status
	if st == nil {
		st = &api.Status{}
	}
	c.Quorate = st.Quorate
	for _, n := range f.Conf.Nodes {
		x := Node{Name: n.Name, ID: n.ID, Votes: n.Votes}
		if s := st.Node(n.Name); s != nil && s.Online {
			x.Member = true
		}
		x.Online = x.Member || n.Name == f.Local
		if n.Name == f.Local {
			x.Uptime = f.Uptime
		}
		c.Nodes = append(c.Nodes, x)
	}
	c.Votes = status.Votes(f.Conf, st)
	c.Quorum = f.Conf.Quorum(c.Votes) // Quorum rises if more votes are present than expected.
	for _, n := range f.Conf.Outline().Tree {
		c.Services = append(c.Services, service(f.Now, st, n))
	}
	return c
}

func service(now time.Time, st *api.Status, n *resource.Node) Service {
	s := Service{Name: n.Resource.Name(), VM: n.Resource.Rule.Type == "vm", Autostart: n.Service().Autostart}
	x := st.Summary(n.ID())
	if x == nil {
		return s
	}
	switch x.State {
	case api.ServiceStarted, api.ServiceStarting, api.ServiceChecking, api.ServiceMigrating:
		s.Running, s.Node = true, st.NodeName(x.Owner)
	case api.ServiceFailed:
		s.Failed = true
	}
	if !x.Transition.IsZero() {
		s.Since = max(0, now.Sub(x.Transition))
	}
	return s
}

// Merge combines this node's view with those of the others, which are keyed by node name. The members and services
// come from a node with quorum, and among several from the one with the newest configuration. Each node's uptime comes
// from that node itself. Views of another cluster are ignored.
func Merge(own *Cluster, others map[string]*Cluster) *Cluster {
	best := own
	for _, n := range own.Nodes { // Unlike the map, this gives a fixed order for ties.
		o := others[n.Name]
		if o == nil || o.Name != own.Name {
			continue
		}
		if o.knowsBetterThan(best) {
			best = o
		}
	}
	all := *best
	all.Nodes = make([]Node, len(best.Nodes))
	for i, n := range best.Nodes {
		// A node that has sent a view is up, and that view has its own entry.
		if o := others[n.Name]; o != nil && o.Name == own.Name {
			n.Online = true
			for _, self := range o.Nodes {
				if self.Name == n.Name {
					n.Uptime = self.Uptime
					inQuoratePart := self.Member && o.Quorate
					n.Member = n.Member || inQuoratePart
				}
			}
		}
		// In this node's view, only the entry of this node has an uptime.
		for _, self := range own.Nodes {
			if self.Name == n.Name && self.Uptime > 0 {
				n.Uptime, n.Online = self.Uptime, true
			}
		}
		all.Nodes[i] = n
	}
	return &all
}

// knowsBetterThan compares two views: quorum counts first, and then the newer configuration.
func (c *Cluster) knowsBetterThan(other *Cluster) bool {
	if c.Quorate != other.Quorate {
		return c.Quorate
	}
	return c.Version > other.Version
}

func seconds(d time.Duration) string { return strconv.Itoa(int(d / time.Second)) }

// Element is the document for luci.
func (c *Cluster) Element() *xmldoc.Element {
	if c.Name == "" {
		return xmldoc.NewElement("cluster", "cluster_version", generation)
	}
	e := xmldoc.NewElement("cluster", "name", c.Name, "alias", c.Alias, "cluster_version", generation,
		"config_version", strconv.Itoa(c.Version),
		"votes", strconv.Itoa(c.Votes), "minQuorum", strconv.Itoa(c.Quorum), "quorate", strconv.FormatBool(c.Quorate))
	for _, n := range c.Nodes {
		e.Append(xmldoc.NewElement("node", "name", n.Name, "nodeid", strconv.Itoa(n.ID),
			"votes", strconv.Itoa(n.Votes), "online", strconv.FormatBool(n.Online),
			"clustered", strconv.FormatBool(n.Member), "uptime", seconds(n.Uptime)))
	}
	for _, s := range c.Services {
		x := e.Append(xmldoc.NewElement("service", "name", s.Name, "running", strconv.FormatBool(s.Running)))
		x.Set("nodename", s.Node, "failed", strconv.FormatBool(s.Failed), "autostart", strconv.FormatBool(s.Autostart),
			"time_since_transition", seconds(s.Since))
		if s.VM {
			x.SetAttr("vm", "true")
		}
	}
	return e
}

// Parse reads a document that Element has made. A number that is missing or invalid reads as 0.
func Parse(e *xmldoc.Element) *Cluster {
	number := func(e *xmldoc.Element, name string) int {
		n, _ := strconv.ParseUint(e.Get(name), 10, 31)
		return int(n)
	}
	c := &Cluster{Name: e.Get("name"), Alias: e.Get("alias"), Version: number(e, "config_version"),
		Votes:  number(e, "votes"),
		Quorum: number(e, "minQuorum"), Quorate: e.Get("quorate") == "true"}
	for _, n := range e.ChildrenNamed("node") {
		c.Nodes = append(c.Nodes,
			Node{Name: n.Get("name"), ID: number(n, "nodeid"), Votes: number(n, "votes"),
				Online: n.Get("online") == "true",
				Member: n.Get("clustered") == "true", Uptime: time.Duration(number(n, "uptime")) * time.Second})
	}
	for _, s := range e.ChildrenNamed("service") {
		c.Services = append(c.Services,
			Service{Name: s.Get("name"), VM: s.Get("vm") == "true", Running: s.Get("running") == "true",
				Failed:    s.Get("failed") == "true",
				Autostart: s.Get("autostart") != "false" && s.Get("autostart") != "0",
				Node:      s.Get("nodename"),
				Since:     time.Duration(number(s, "time_since_transition")) * time.Second})
	}
	return c
}

// Message is what the node with the name from tells the others: one line.
func (c *Cluster) Message(from string) []byte {
	e := xmldoc.NewElement("clumond", "type", "clusterupdate", "from", from)
	e.Append(c.Element())
	_, text, _ := bytes.Cut(xmldoc.New("", e).Bytes(), []byte("\n")) // without the declaration
	return append(bytes.ReplaceAll(text, []byte("\n"), nil), '\n')
}

// ParseMessage reads a Message.
func ParseMessage(e *xmldoc.Element) (from string, view *Cluster, err error) {
	c := e.Child("cluster")
	isUpdate := e.Name == "clumond" && e.Get("type") == "clusterupdate"
	if !isUpdate || c == nil {
		return "", nil, errors.New("it is not a clusterupdate")
	}
	return e.Get("from"), Parse(c), nil
}
