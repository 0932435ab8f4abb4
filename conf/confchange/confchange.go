// Package confchange decides what a new cluster.conf means for a running cluster. Compare classifies each difference,
// and lists the steps that activate the file. All tools and daemons ask it, so that they refuse the same changes. See
// docs/design.md.
//
// An activation makes a new file the running configuration. One node, the leader, tells all members to take each Step
// in turn. The preflight comes before that: the members check whether they could run the new resources.
package confchange

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Class says whether a running cluster can take a difference.
type Class string

// The classes of differences.
const (
	// Live takes effect when the file is activated.
	Live Class = "live"
	// Steps needs more than a reload, and the activation does that in order.
	Steps Class = "needs steps"
	// Refused needs something from a person first.
	Refused Class = "refused"
)

// Label returns the class as a heading for people.
func (c Class) Label() string {
	return map[Class]string{Live: "Takes effect at once", Steps: "Takes several steps", Refused: "Refused"}[c]
}

// Difference is one thing that a new file changes. Its texts contain no secrets.
type Difference struct {
	Class Class  `json:"class"`
	What  string `json:"what"`
	// Note names the steps, the remedy, or a consequence. It is "" if there is nothing to add.
	Note string `json:"note,omitempty"`
}

func (d Difference) String() string {
	if d.Note == "" {
		return d.What
	}
	return d.What + ": " + d.Note
}

// Step is a part of an activation. All members finish one before the next begins.
type Step string

// The steps of an activation. Up to Write, they can be undone.
const (
	// Check compares the member's own file with what it runs.
	Check Step = "check"
	// StartDisk starts qdiskd before corosync counts on its votes.
	StartDisk Step = "start qdiskd"
	// AwaitDisk waits until the members see each other on the disk, and it has a master.
	AwaitDisk Step = "wait for the quorum disk"
	// StopQdevice stops corosync-qdevice.
	StopQdevice Step = "stop corosync-qdevice"
	// InstallCertificate gives corosync-qdevice the certificate that the file names, or takes the last one away.
	InstallCertificate Step = "install the certificate"
	// Write writes corosync.conf.
	Write Step = "write corosync.conf"
	// Undo takes back the steps up to Write.
	Undo Step = "undo"
	// Take makes the file the running configuration of the daemons.
	Take Step = "hand the file to the daemons"
	// Reload makes corosync load its file. One member does it for all.
	Reload Step = "reload corosync"
	// Detach writes a corosync.conf without the ids of the nodes that get other addresses.
	Detach Step = "detach the old addresses"
	// AwaitAddresses waits until corosync has the new addresses.
	AwaitAddresses Step = "wait for the new addresses"
	// RestartDisk restarts qdiskd, on one member after the other.
	RestartDisk Step = "restart qdiskd"
	// StartQdevice starts corosync-qdevice, and waits for its votes.
	StartQdevice Step = "start corosync-qdevice"
	// Settle waits until the daemons and the services use the file.
	Settle Step = "wait for the daemons"
)

// These steps surround an activation, and are in no plan.
const (
	// Try checks a proposed file, and changes nothing.
	Try Step = "try the file"
	// Keep is like Try, but the member also stores the file for the activation.
	Keep Step = "keep the file"
	// Drop undoes Keep.
	Drop Step = "drop the file"
	// Expect names the services that have to run after the change.
	Expect Step = "expect the services"
	// TakeOver announces that the systemd units of new resources are about to be guarded and stopped, so that only
	// the cluster starts them.
	TakeOver Step = "announce the takeover"
	// End ends the change, and records its result.
	End Step = "end the change"
)

// Plan is the result of Compare. It has no differences if the file is the running one.
type Plan struct {
	Differences []Difference `json:"differences,omitempty"`
	// Steps follow Check. They must not be done if Err is not nil.
	Steps []Step `json:"steps,omitempty"`
	// Problems are those of the preflight. They are filled in only for a client of ricci that asks for them.
	Problems []string `json:"problems,omitempty"`
	// Forecast is likewise filled in only for a client that asks for it.
	Forecast Forecast `json:"forecast,omitzero"`
	// Absent is Cluster.Absent.
	Absent []string `json:"absent,omitempty"`
}

// Err returns all refusals in one line, or nil.
func (p Plan) Err() error {
	var texts []string
	for _, d := range p.Differences {
		if d.Class == Refused {
			texts = append(texts, d.String())
		}
	}
	if texts == nil {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

// ChangesQdevice reports whether the steps add, change or remove the quorum device on the network.
func (p Plan) ChangesQdevice() bool { return slices.Contains(p.Steps, InstallCertificate) }

// Notes returns what a person should know about the differences that are not refused.
func (p Plan) Notes() (lines []string) {
	for _, d := range p.Differences {
		if d.Class != Refused && d.Note != "" {
			lines = append(lines, d.String())
		}
	}
	return lines
}

// Refuse adds a refusal.
func (p *Plan) Refuse(what, remedy string) {
	p.Differences = append(p.Differences, Difference{Refused, what, remedy})
}

// Cluster is the live cluster, as one node sees it.
type Cluster struct {
	// Members are the ids of the members.
	Members []int
	// Unfenced are the ids of nodes that are gone, but not known to be off.
	Unfenced []int
	Quorate  bool
	// CutOff is true if this node has lost quorum because others have failed.
	CutOff bool
	// Needed is how many votes make quorum now.
	Needed int
	// Kept is true if the administrator maintains corosync.conf by hand, so that haobox never writes it.
	Kept bool
	// DiskAlive is true while qdiskd is alive on this node, or corosync-qdevice votes on it.
	DiskAlive bool
	// DiskFault is why qdiskd would not start with the new file. It is nil if it would, or if the file has no disk.
	DiskFault error
	// Corosync are the differences between corosync and the new file.
	Corosync []corosyncconf.Difference
	// Moves are the addresses that corosync has, and that the new file or the name service has changed.
	Moves []Move
	// Absent has each node of the new file that is not a member, with the addresses at which this node would call it.
	Absent []string
	// Links has the numbers of the links on which this node reaches each member, by its id. It is only needed
	// if the new file removes a link.
	Links map[int][]int
	// KeyChanges is true if the new file makes this node encrypt with another key, or with none.
	KeyChanges bool
	// DLM is true while dlm_controld runs on this node.
	DLM bool
	// MissingSecrets are the secrets that the new file names and this node lacks.
	MissingSecrets []string
	// NoKey is true if the new file names secrets, and this node has no secret key.
	NoKey bool
	// Alone is true if a daemon reloads the file by itself, without the other members and without corosync. Nobody
	// would carry out steps then, so a difference that needs steps is refused.
	Alone bool
	// Systemd is true if units can be started on this node.
	Systemd bool
}

const (
	// NotNewer begins the refusal of a version that is not higher. The words are cman's.
	NotNewer = "config version older or equal the running config"

	stopAll = `stop the cluster on all nodes, change the file, and start it again; ` +
		`see "Changing a running cluster" in cluster.conf(5)`
	inTwoChanges = "remove it in one change, and add it in the next"
)

// Same, SaysMore and Differs compare two files. All three ignore the layout, and see any change of a setting. Only
// Same also sees config_version, and only Differs also sees comments.

// Same reports whether two files differ in nothing but comments and layout.
func Same(a, b *xmldoc.Document) bool { return bytes.Equal(config.Dump(a), config.Dump(b)) }

// SaysMore reports whether two files differ in more than comments, layout and config_version.
func SaysMore(a, b *xmldoc.Document) bool {
	a, b = a.Clone(), b.Clone()
	a.Root.RemoveAttr("config_version")
	b.Root.RemoveAttr("config_version")
	return !Same(a, b)
}

var comment = regexp.MustCompile(`(?s)<!--.*?-->`)

// Differs reports whether two files differ in more than layout and config_version.
func Differs(a, b *xmldoc.Document) bool {
	return SaysMore(a, b) ||
		!slices.EqualFunc(comment.FindAll(a.Bytes(), -1), comment.FindAll(b.Bytes(), -1), bytes.Equal)
}

// Raise says what to do about a file that differs from the running one but has no higher version. It gets both
// versions, and its text continues a sentence that begins with the name of the file.
func Raise(file, running int) string {
	if file == running {
		return fmt.Sprintf("was changed but still has version %d, which is the active one: "+
			"raise its config_version to %d and reload", file, running+1)
	}
	return fmt.Sprintf("has version %d, older than the active one, %d: raise its config_version to %d and reload",
		file, running, running+1)
}

// Compare returns what it takes to get from the running configuration old to next.
func Compare(old, next *config.Config, live Cluster) Plan {
	c := &comparison{old: old, next: next, live: live}
	c.Steps = []Step{Write, Take, Reload, Settle}
	c.Absent = live.Absent
	for _, d := range live.Corosync {
		// A grave difference is another name of the cluster, or a member that would be taken for another machine. If
		// the new file changes the cluster's name, c.attributes refuses that below, with a better remedy.
		if d.Grave && old.Name == next.Name {
			c.Refuse(d.Text, "a member cannot change its name or ID; "+stopFirst("that node"))
		}
	}
	if c.Err() != nil {
		return c.Plan
	}
	switch {
	case Same(old.Doc, next.Doc):
		c.addresses() // The name service may have changed.
	case next.Version <= old.Version:
		c.Refuse(NotNewer, "the file "+Raise(next.Version, old.Version))
	case live.CutOff:
		c.Refuse("this part of the cluster has lost quorum, and the other part may continue without the change",
			regainQuorum)
	default:
		c.add(Live, fmt.Sprintf("version %d replaces version %d", next.Version, old.Version), "")
		// Each of these compares one part of the files, and adds its differences and steps to the plan.
		c.attributes()
		c.nodes()
		c.network()
		c.disk()
		c.qdevice()
		c.addresses()
		c.votes()
		c.secrets()
	}
	return c.Plan
}

// comparison is one call of Compare.
type comparison struct {
	Plan
	old, next *config.Config
	live      Cluster
}

func (c *comparison) add(class Class, what, note string) {
	c.Differences = append(c.Differences, Difference{class, what, note})
}

func (c *comparison) member(id int) bool { return slices.Contains(c.live.Members, id) }

// secrets refuses a file whose named secrets this node lacks, or that the nodes could not share safely. Fencing would
// otherwise fail when it needs a password.
func (c *comparison) secrets() {
	for _, name := range c.live.MissingSecrets {
		c.Refuse("the secret "+name+" is missing on this node", secrets.Remedy(name)+" first")
	}
	if c.live.NoKey {
		c.Refuse("the file refers to secrets, but the nodes have no key to authenticate each other",
			`run "haobox security key" first`)
	}
}

// nodes compares the lists of nodes.
func (c *comparison) nodes() {
	for _, was := range c.old.Nodes {
		switch now := c.next.Node(was.Name); {
		case now == nil || now.ID != was.ID:
			c.removed(was, now)
		case !c.member(was.ID):
			c.add(Live, "node "+was.Name+" is not a member",
				fmt.Sprintf("it will fetch version %d from the members when it starts", c.next.Version))
		case len(was.Methods) > 0 && len(now.Methods) == 0:
			c.add(Live, "node "+was.Name+" loses its last fence method",
				"if it fails, its services stay down until an administrator steps in")
		}
	}
	for _, n := range c.next.Nodes {
		if c.old.Node(n.Name) == nil && c.old.NodeByID(n.ID) == nil {
			c.add(Live, "node "+n.Name+" is added", "its votes are missing until it joins")
		}
	}
}

// removed classifies a node that leaves the file, or gets another name or id. now is the node with the same name in
// the new file, which then has another id, or nil. None of this is allowed while the node may be running services.
func (c *comparison) removed(was config.Node, now *config.Node) {
	what, other := "node "+was.Name+" is removed", c.next.NodeByID(was.ID)
	renamed := now == nil && other != nil
	if now != nil {
		what = fmt.Sprintf("node %s gets the id %d", was.Name, now.ID)
	} else if renamed {
		what = fmt.Sprintf("node %s is renamed to %s", was.Name, other.Name)
	}
	switch {
	case c.member(was.ID) && renamed:
		c.Refuse(what+", but it is a member", stopFirst(was.Name))
	case c.member(was.ID):
		c.Refuse(what+", but it is a member",
			`run "haobox node stop `+was.Name+`" first, which moves its services`)
	case slices.Contains(c.live.Unfenced, was.ID):
		c.Refuse(what+", but it has not been fenced",
			`wait until it is fenced, or see "haobox status" for other options`)
	case !c.live.Quorate:
		c.Refuse(what+", but it may be running in a part of the cluster that has quorum", regainQuorum)
	case now != nil: // What the daemons know of a node goes by its id.
		c.Refuse(what, inTwoChanges)
	case renamed && c.live.Alone:
		c.addSteps(what, "") // With Alone, this refuses the change, and says how to make it on all members.
	case renamed:
		c.add(Live, what, "it needs that host name when it starts")
	default:
		c.add(Live, what, "")
	}
}

// network compares links, ports and keys. corosync adds and removes links, but changes none.
func (c *comparison) network() {
	// Both lists have the port of each ring. Ring 0 always exists.
	was, now := corosyncconf.Ports(c.old), corosyncconf.Ports(c.next)
	if was[0] != now[0] {
		c.Refuse(fmt.Sprintf("the port changes from %d to %d", was[0], now[0]), stopAll)
	}
	for ring := 1; ring < max(len(was), len(now)); ring++ {
		switch what := fmt.Sprintf("ring %d (altname)", ring); {
		case ring >= len(was):
			c.add(Live, what+" is added", "")
		case ring >= len(now):
			c.add(Live, what+" is removed", "")
		case was[ring] != now[ring]:
			c.Refuse(what+" gets a different port", inTwoChanges)
		}
	}
	if len(now) < len(was) {
		c.remainingLinks(len(now))
	}
	active := func(conf *config.Config, links int) bool { return links > 1 && conf.Totem.RRPMode == "active" }
	if len(now) > 1 && active(c.old, len(was)) != active(c.next, len(now)) {
		c.Refuse("rrp_mode changes", stopAll)
	}
	// Only the paths of the key files matter, and not whether they are the default.
	oldKey, _ := corosyncconf.KeyFile(c.old, corosyncconf.Options{})
	newKey, _ := corosyncconf.KeyFile(c.next, corosyncconf.Options{})
	if oldKey == newKey && c.old.Totem.SecAuth == c.next.Totem.SecAuth {
		return
	}
	if c.live.KeyChanges {
		c.Refuse("keyfile or secauth changes how the nodes encrypt",
			`"haobox security key" changes the key of a running cluster; or `+stopAll)
	} else {
		c.add(Live, "keyfile or secauth changes, and the key in use stays", "")
	}
}

// remainingLinks refuses to keep only the first count links if none of them leads to some member. The cluster would
// split at the reload, and a node would be fenced.
func (c *comparison) remainingLinks(count int) {
	for _, n := range c.old.Nodes {
		working := c.live.Links[n.ID]
		if len(working) > 0 && slices.Min(working) >= count {
			c.Refuse(fmt.Sprintf("link %d is removed, but no remaining link to %s works", slices.Min(working), n.Name),
				`repair the other network first; "haobox status" shows what is down`)
		}
	}
}
