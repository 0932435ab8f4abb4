package config

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// Path is the place of cluster.conf.
	Path = "/etc/cluster/cluster.conf"
	// PathVariable is the environment variable that overrides Path, as cman(8) documents.
	PathVariable = "COROSYNC_CLUSTER_CONFIG_FILE"
	// RunningPath is where daemons keep a copy of the file that they run
	// with. It is what "the running configuration" means to the tools.
	RunningPath = "/run/haobox/cluster.conf"
	// MaxDiskNode is the highest node id with a quorum disk, which has 16
	// slots (qdisk(5)).
	MaxDiskNode = 16
)

// File returns the configuration file of a machine with this environment: the one
// that PathVariable names, or Path.
func File(getenv func(string) string) string { return cmp.Or(getenv(PathVariable), Path) }

// RunningFile returns the file with the configuration that a node runs with: the
// copy that daemons keep, or, where exists says that there is none, File.
func RunningFile(getenv func(string) string, exists func(file string) bool) string {
	if exists(RunningPath) {
		return RunningPath
	}
	return File(getenv)
}

// Config is the meaning of a file: what it says, and defaults for what it
// leaves out. It is read-only after Decode.
type Config struct {
	Name string
	// Alias is the name for people. It is Name unless the file has one.
	Alias   string
	Version int
	Nodes   []Node
	Cman    Cman
	Totem   Totem
	// Quorumd is nil without a quorum disk.
	Quorumd *Quorumd
	// Qdevice is nil without a quorum device on the network.
	Qdevice      *Qdevice
	FenceDaemon  FenceDaemon
	FenceDevices []FenceDevice
	Storage      Storage
	DLM          DLM
	RM           RM

	// Doc is the document that was decoded.
	Doc *xmldoc.Document

	// Indexes into Nodes and FenceDevices, made by Decode.
	nodeByName   map[string]*Node
	nodeByID     map[int]*Node
	deviceByName map[string]*FenceDevice

	// These compute their results at the first call.
	redactor func() *Redactor
	outline  func() *resource.Set
}

// Node is the element clusternode. A "ring" is one of the networks over which corosync connects the nodes. Elem, here
// and in the other types, is the element that the value was decoded from.
type Node struct {
	Name  string
	ID    int
	Votes int
	// AltName is the first of AltNames with its element, or nil.
	AltName *AltName
	// AltNames are the names on further rings.
	AltNames []string
	// Address is the node's IP address on the first ring. If it is "", the name must resolve.
	Address string
	// FenceDelay is the wait before this node is fenced.
	FenceDelay time.Duration
	// Methods are the ways to fence the node, in the order in which they are tried.
	Methods []Method
	// Unfence are the devices that let the node in again; all are run.
	Unfence []Device
	// Attributes are what conditions can ask for, in the order of the file.
	Attributes []Arg
	// Capacity is what the services of the node may use together; see resource.ParseAmounts.
	Capacity string
	Elem     *xmldoc.Element
}

// AltName is a node's name on the second ring.
type AltName struct {
	Name string
	Elem *xmldoc.Element
}

// Method is a way to fence a node: all its devices, in order.
type Method struct {
	Name    string
	Devices []Device
	Elem    *xmldoc.Element
}

// Device is a use of a fence device.
type Device struct {
	Name string
	// Args are all attributes but the name, in the order of the file.
	Args []Arg
	Elem *xmldoc.Element
}

// FenceDevice is a fence device with its agent.
type FenceDevice struct {
	Name, Agent string
	// Args are all attributes but the name, agent included, in the order of
	// the file.
	Args []Arg
	Elem *xmldoc.Element
}

// Arg is an argument of a fence agent.
type Arg struct {
	Name  string `json:"name" cbor:"1,keyasint,omitempty"`
	Value string `json:"value" cbor:"2,keyasint,omitempty"`
}

// Secret reports whether the value must not be shown or logged.
func (a Arg) Secret() bool { return Secret("fencedevice", a.Name) }

// String returns name=value, without the value of a secret.
func (a Arg) String() string { return a.Name + "=" + RedactValue("fencedevice", a.Name, a.Value) }

// LogValue is String, for slog.
func (a Arg) LogValue() slog.Value { return slog.StringValue(a.String()) }

// FenceArgs returns what a fence agent reads on its standard input: the attributes of d, then the victim as nodename
// unless "nodename=" occurs anywhere in those, then the attributes of fd. Nothing is overridden or left out, so a name
// in both places is there twice (fenced(8)). The text holds secrets.
func FenceArgs(d Device, fd FenceDevice, victim string) []byte {
	var b strings.Builder
	for _, a := range d.Args {
		b.WriteString(a.Name + "=" + a.Value + "\n")
	}
	if !strings.Contains(b.String(), "nodename=") {
		b.WriteString("nodename=" + victim + "\n")
	}
	for _, a := range fd.Args {
		b.WriteString(a.Name + "=" + a.Value + "\n")
	}
	return []byte(b.String())
}

// MaxFenceArgs is the longest text for a fence agent in bytes (fenced(8)).
const MaxFenceArgs = 4095

// Cman is the element cman.
type Cman struct {
	TwoNode bool
	// ExpectedVotes is the configured value, 0 if there is none; see
	// Config.ExpectedVotes.
	ExpectedVotes int
	// QuorumDevPoll is how long a quorum device may be silent.
	QuorumDevPoll time.Duration
	Port          int
	// ClusterID is the configured or computed id of the cluster.
	ClusterID int
	Transport string
	KeyFile   string
	// Multicast is the address of the first ring, configured or computed.
	Multicast string
}

// Totem is the element totem, which has the settings of corosync's membership protocol (corosync.conf(5)).
type Totem struct {
	Token     time.Duration
	TokenSet  bool // The file has the attribute token.
	Join      time.Duration
	Consensus time.Duration
	RRPMode   string
	SecAuth   bool
	// PingInterval is how often knet tries each link. It is 0 if cluster.conf does not say.
	PingInterval time.Duration
}

// Quorumd is the element quorumd. Times are as configured or, if they are not,
// computed from the token as qdisk(5) says.
type Quorumd struct {
	// Interval is the length of one cycle of qdiskd.
	Interval time.Duration
	// These count cycles: how long a node may be silent (TKO), how long it must be heard before it counts (TKOUp), how
	// long it waits before it bids for master (UpgradeWait), and how long a bid lasts at least (MasterWait).
	TKO, TKOUp, UpgradeWait, MasterWait int
	Votes                               int
	// VotesAuto says that the file gives no votes. The disk then has one less than there are nodes.
	VotesAuto bool
	// MinScore is the score that a node must earn with the Heuristics. 0 means more than half.
	MinScore int
	// These are the attributes of the same names in qdisk(5).
	Device, Label, CmanLabel, StatusFile  string
	Scheduler                             string
	Priority                              int
	Reboot, StopCman, IOTimeout, Paranoid bool
	AllowKill, UseUptime                  bool
	// MasterWins gives the disk's votes to the master alone. MasterWinsSet says that the file has that attribute.
	MasterWins, MasterWinsSet bool
	// MaxErrorCycles is how many failed cycles in a row end qdiskd, or 0 for no limit.
	MaxErrorCycles int
	// Site says where the disk is: in the Site of that name, or else at a third place. It is "" if unknown.
	Site string
	// Watchdog is the path of the watchdog, or empty. WatchdogTimeout is set in any case.
	Watchdog        string
	WatchdogTimeout time.Duration
	// Fencing says that a fence method uses AgentQdisk. Watchdog is then not empty.
	Fencing    bool
	Heuristics []Heuristic
	Elem       *xmldoc.Element
}

// MasterRecovery returns the minimum time to elect a new master. It must be less
// than the token timeout.
func (q *Quorumd) MasterRecovery() time.Duration {
	return q.Interval * time.Duration(q.TKO+q.MasterWait+q.UpgradeWait)
}

// SyncTimeout returns how long corosync delays a new membership while it waits for qdiskd
// (quorum.device.sync_timeout). qdiskd needs up to three intervals to answer, because the votes of a node that has
// died may count for that long after the others have formed a new membership. The value is our choice.
func (q *Quorumd) SyncTimeout() time.Duration { return max(3*q.Interval, minSync) }

// minSync is the shortest SyncTimeout. Below it, a loaded node would lose its disk's vote at
// every change.
const minSync = 3 * time.Second

// MinWatchdog returns the shortest timeout of a watchdog that leaves healthy nodes alone: the
// time until an eviction, and enough cycles to miss the disk and to prove quorum without it.
func MinWatchdog(interval time.Duration, tko int) time.Duration {
	return interval * time.Duration(max(tko, minTKO))
}

// ringRecovery returns how long the ring may carry no messages when a node fails.
func ringRecovery(t Totem, q *Quorumd) time.Duration { return t.Token + t.Consensus + q.SyncTimeout() }

// Heuristic is a program that qdiskd runs at each Interval to test whether its node is fit. The node has its Score
// until it fails TKO times in a row.
type Heuristic struct {
	Program  string
	Score    int
	Interval time.Duration
	TKO      int
	Elem     *xmldoc.Element
}

// FenceDaemon is the element fence_daemon (fenced(8)). Its times are never negative: only the command line of fenced
// can ask for an endless delay.
type FenceDaemon struct {
	PostJoinDelay, PostFailDelay time.Duration
	OverrideTime                 time.Duration
	OverridePath                 string
	CleanStart, SkipUndefined    bool
	CheckDelay                   time.Duration
	// Race is fence_race. It says which side fences first when the cluster splits into two quorate halves.
	Race string
	// RaceDelay is how much later the other side may fence. With 0, that follows from the token.
	RaceDelay time.Duration
	// RetryMax bounds the pause between attempts, 0 for fenced's default.
	RetryMax time.Duration
	// Events lets fenced act on what a hypervisor reports before corosync notices it.
	Events bool
	// TrustAllAgents says that fence_events is explicitly on, so that third-party agents may speed up a failover too.
	TrustAllAgents bool
	// Prove lets fenced ask the fence devices for the status by itself.
	Prove bool
}

// DLM is the element dlm, with gfs_controld for what it leaves out.
type DLM struct {
	Protocol                    string
	LogDebug                    bool
	EnableFencing               bool
	EnablePlock, PlockOwnership bool
}

// RM are the attributes of the element rm.
type RM struct {
	// StatusPollInterval is 10 s, or with StatusPollSet what the file says:
	// then no service is checked more often, whatever its agents want.
	StatusPollInterval time.Duration
	StatusPollSet      bool
	// StatusChildMax is 0 for no limit.
	StatusChildMax int
	// StatusMax is how many clients may ask for the state of services at a time. It is at least 3, or 0 for no limit.
	// The default is 0, whereas that of the original rgmanager was 5.
	StatusMax         int
	CentralProcessing bool
	Disabled          bool
}

// Node returns the node with exactly this name, or nil.
func (c *Config) Node(name string) *Node { return c.nodeByName[name] }

// NodeByID returns the node with the id, or nil.
func (c *Config) NodeByID(id int) *Node { return c.nodeByID[id] }

// FenceDevice returns the fence device with the name, or nil.
func (c *Config) FenceDevice(name string) *FenceDevice { return c.deviceByName[name] }

// index maps each key to the first element that has it.
func index[T any, K comparable](list []T, key func(*T) K) map[K]*T {
	first := make(map[K]*T, len(list))
	for i := range list {
		if k := key(&list[i]); first[k] == nil {
			first[k] = &list[i]
		}
	}
	return first
}

// NodeVotes returns the sum of the votes of all nodes.
func (c *Config) NodeVotes() int {
	sum := 0
	for _, n := range c.Nodes {
		sum += n.Votes
	}
	return sum
}

// DeviceVotes returns the votes of the quorum disk or of Qdevice, 0 without one.
func (c *Config) DeviceVotes() int {
	switch {
	case c.Quorumd != nil:
		return c.Quorumd.Votes
	case c.Qdevice != nil:
		return c.Qdevice.Votes
	}
	return 0
}

// ExpectedVotes returns the configured number, or else the sum of the votes of the nodes and of Qdevice. The votes of
// a quorum disk are not part of that default.
func (c *Config) ExpectedVotes() int {
	if c.Cman.ExpectedVotes > 0 {
		return c.Cman.ExpectedVotes
	}
	if c.Qdevice != nil {
		return c.NodeVotes() + c.Qdevice.Votes
	}
	return c.NodeVotes()
}

// Quorum returns the number of votes that is needed when total votes are present:
// more than half of the expected and of the present ones; 1 with two_node and
// no more than two members (cman(5)).
func (c *Config) Quorum(total int) int {
	if c.Cman.TwoNode && len(c.Nodes) <= 2 {
		return 1
	}
	majority := func(votes int) int { return (votes + 2) / 2 }
	return max(majority(c.ExpectedVotes()), majority(total))
}

// ClusterID returns the id that cman computes from a cluster's name: 32 bit
// arithmetic, of which the low 16 bits remain.
func ClusterID(name string) int {
	var h uint32
	for i := 0; i < len(name); i++ {
		h = h*2 + uint32(name[i])
	}
	return int(h & 0xFFFF)
}

// RunningID returns the id of the running cluster of that name. c may be nil, or describe
// another cluster; then the name alone decides.
func RunningID(name string, c *Config) int {
	if c != nil && c.Name == name {
		return c.Cman.ClusterID
	}
	return ClusterID(name)
}

// HashClusterID returns the stronger id of hash_cluster_id: FNV-1a of 32 bits,
// folded to 16.
func HashClusterID(name string) int {
	h := uint32(2166136261)
	for i := 0; i < len(name); i++ {
		h = (h ^ uint32(name[i])) * 16777619
	}
	return int(h>>16 ^ h&0xFFFF)
}

// MulticastAddress returns the address that cman computes for a cluster id. The last byte is modulo 255 and not 256,
// because cman has it so, and the address must be the same.
func MulticastAddress(id int) string {
	return fmt.Sprintf("239.192.%d.%d", id>>8&0xFF, id%255)
}

// Set loads the resources of the configuration. rules describe the resource types. The call modifies them if the file
// has <resource-defaults>, so a caller that needs them again passes a clone.
func (c *Config) Set(rules resource.Rules) *resource.Set { return resource.Load(rules, c.Doc.Root) }

// Outline returns the services, virtual machines and failover domains, without the resources in them. They are loaded
// once, and are read-only.
func (c *Config) Outline() *resource.Set { return c.outline() }

// parseAddr reads an IP address with an optional prefix length, as the
// parameter of a virtual address is written.
func parseAddr(s string) (netip.Addr, bool) {
	host, _, _ := strings.Cut(s, "/")
	a, err := netip.ParseAddr(host)
	return a.Unmap(), err == nil
}
