package resource

// Traits are what haobox knows about a resource type besides its parameters and actions. They are the element <traits>
// in conf/agents, and the tags below are its attributes. Ask them, instead of listing types by name.
//
// They go by the name of the type, and never come from an installed agent. So they also hold for the agents of RHEL 6,
// whose metadata has none, and all nodes agree on them. The zero value describes an agent of which nothing is known:
// it may run an application, and may bring files.
type Traits struct {
	Type string `xml:"-"`

	// Label is the name of the type in luci's menus.
	Label string `xml:"label,attr"`
	// Summary is what "haobox config explain" says about a resource.
	Summary []SummaryPart `xml:"summary"`
	// Replacement says what to use instead, for a type whose agent is not part of haobox.
	Replacement string `xml:"replacement,attr"`
	// AlternativeTo lists the OCF agents whose job this type does with other parameters, separated by spaces.
	AlternativeTo string `xml:"alternative_to,attr"`

	// Storage is true for a disk, a volume or a mount: something that holds the files of a server.
	Storage bool `xml:"storage,attr"`
	// FileSystem is true if it mounts a file system from a device or a server, at its parameter "mountpoint".
	FileSystem bool `xml:"file_system,attr"`
	// SharedDisk is true if it lies on a block device that all nodes must see.
	SharedDisk bool `xml:"shared_disk,attr"`
	// SingleWriter is true if its data is destroyed when two nodes use it at once.
	SingleWriter bool `xml:"single_writer,attr"`
	// NoFiles is true if its start is known to bring no files that a later resource may need.
	NoFiles bool `xml:"no_files,attr"`
	// MayProvide is true if its start may make disks or interfaces appear that cluster.conf does not name.
	MayProvide bool `xml:"may_provide,attr"`

	// NoProcesses is true if it runs no server of its own.
	NoProcesses bool `xml:"no_processes,attr"`
	// ChecksServing is true if its agent can tell whether the server serves, so that it needs no health check.
	ChecksServing bool `xml:"checks_serving,attr"`
	// WarmsUp is true if its start may return before its server is ready, so that it has a grace period.
	WarmsUp bool `xml:"warms_up,attr"`
	// HiddenPorts is true if the ports of its processes say nothing about what it serves. The helpers of NFS have
	// random ones, and those of a virtual machine are inside the guest.
	HiddenPorts bool `xml:"hidden_ports,attr"`
	// MayListen is true if its own configuration may make it listen on an address of its service.
	MayListen bool `xml:"may_listen,attr"`
	// BindsAddresses is true if its agent tells the server to listen on the addresses of its service.
	BindsAddresses bool `xml:"binds_addresses,attr"`
	// AddressParam names the parameter that, if it is set, takes the place of those addresses.
	AddressParam string `xml:"address_param,attr"`
	// RequiresAddress is true if its start fails in a service without an address.
	RequiresAddress bool `xml:"requires_address,attr"`

	// Parallel is true if cluster.conf shows all that it depends on, so that it may start together with others.
	Parallel bool `xml:"parallel,attr"`
	// PathFromParent is true if each use of a shared resource takes its path from the resource above it.
	PathFromParent bool `xml:"path_from_parent,attr"`
	// Module is the kernel module that it needs.
	Module string `xml:"module,attr"`
	// Units lists the units with which Debian, RHEL and SLES start the same server, separated by spaces.
	Units string `xml:"units,attr"`
	// Layouts say where the distributions put the server's files. The first is that of the parameters' defaults.
	Layouts []Layout `xml:"layout"`
}

// SummaryPart shows a parameter, if it is set. Format has one %s for the value.
type SummaryPart struct {
	Param  string `xml:"parameter,attr"`
	Format string `xml:"format,attr"`
}

// Layout is where the packages of one family of distributions put the files of a server.
type Layout struct {
	// Family is a word of ID or ID_LIKE in os-release(5).
	Family string `xml:"family,attr"`
	// File exists if the server is installed this way.
	File string `xml:"file,attr"`
	// Values are the parameters that differ from their defaults.
	Values []LayoutValue `xml:"value"`
}

// LayoutValue is the value that a parameter has in a Layout.
type LayoutValue struct {
	Param string `xml:"parameter,attr"`
	Value string `xml:",chardata"`
}

// TraitsOf returns the traits of a resource type. They are not to be changed.
func TraitsOf(typ string) *Traits {
	for i := range builtinTraits {
		if builtinTraits[i].Type == typ {
			return &builtinTraits[i]
		}
	}
	return &unknownTraits
}

var unknownTraits Traits

// AllTraits returns the traits of all types that haobox knows. They are not to be changed.
func AllTraits() []Traits { return builtinTraits[:] }

// Traits returns the traits of the resource's type.
func (r *Resource) Traits() *Traits { return TraitsOf(r.Rule.Type) }

// Traits returns the traits of the resource's type.
func (n *Node) Traits() *Traits { return n.Resource.Traits() }
