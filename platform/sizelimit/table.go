package sizelimit

// These are the limits. The table says what each is for.
const (
	Config Limit = iota
	ConfigElements
	XML
	XMLDepth
	XMLAttributes
	Backup
	Password
	Certificates
	Settings
	Scenario
	ServerConfig
	KSYSAnswer
	OtherFile

	AgentInput
	Typed
	Alert
	Metadata

	SMAPIReply
	SMAPIList
	HMCReply
	LibvirtReply
	ReplyHeaders
	HealthPage
	ProviderReply
	LuciReply

	RicciFirst
	RicciMessage
	RicciElements
	JoinRequest
	NodeCall
	DaemonMessage

	LuciHeaders
	LuciForm
	LuciConfig
	APIBody
	LuciBackup
	LuciBackupFile
	LuciBackupFiles

	count
)

const (
	kib = 1 << 10
	mib = 1 << 20

	inBytes = ""
)

// The limits of what carries a cluster.conf follow from these, so that each interface can pass on what another one has
// accepted. 16 nodes and 1,000 services with five resources each have 0.7 MiB and 7,000 elements.
const (
	configBytes    = 8 * mib
	configElements = 100_000
	// luci has the files of up to 1,000 clusters in memory.
	luciConfigBytes = 2 * mib
)

// table has our choices, unless a comment names another source. An input completes "the limit for".
var table = [count]struct {
	input string
	most  int
	unit  string
}{
	Config:         {"cluster.conf", configBytes, inBytes},
	ConfigElements: {"the elements of cluster.conf", configElements, "elements"},
	// The CIB has the last operations of each resource on each node: about 12 MiB for 16 nodes and 1,000 resources.
	XML: {"a CIB or other XML", 64 * mib, inBytes},
	// libxml2 documents this limit for its parser, as xmlParserMaxDepth.
	XMLDepth: {"the nesting of XML", 256, "levels"},
	// The agents with the most parameters have about 100.
	XMLAttributes: {"one XML element", 1000, "attributes"},
	// It has 128 MiB of files, and their headers.
	Backup:   {"a cluster's backup, unpacked", 129 * mib, inBytes},
	Password: {"a password, a secret or a key", 64 * kib, inBytes},
	// A distribution's bundle of all authorities has 0.2 MiB.
	Certificates: {"a file of certificates or host keys", 4 * mib, inBytes},
	Settings:     {"a file of settings", mib, inBytes},
	Scenario:     {"a simulator's scenario or state", 16 * mib, inBytes},
	ServerConfig: {"a file that a resource agent reads", 4 * mib, inBytes},
	KSYSAnswer:   {"the XML of KSYS", mib, inBytes},
	// The largest such file is haobox itself.
	OtherFile: {"any other file", 256 * mib, inBytes},

	// fenced sends at most 4095 bytes; Pacemaker has no limit of its own.
	AgentInput: {"a fence agent's standard input", 64 * kib, inBytes},
	Typed:      {"the answers to a command's questions", 64 * kib, inBytes},
	Alert:      {"an alert on standard input", mib, inBytes},
	Metadata:   {"an agent's metadata", mib, inBytes},

	SMAPIReply:    {"a reply of SMAPI", mib, inBytes},
	SMAPIList:     {"a list from SMAPI", 16 * mib, inBytes},
	HMCReply:      {"a reply of the HMC", 4 * mib, inBytes},
	LibvirtReply:  {"a reply of libvirt", 32 * mib, inBytes}, // VIR_NET_MESSAGE_MAX of its protocol
	ReplyHeaders:  {"the headers from a webhook or a health page", 64 * kib, inBytes},
	HealthPage:    {"the search in a health page", mib, inBytes},
	ProviderReply: {"a reply of an OpenID Connect provider", mib, inBytes},
	LuciReply:     {"a reply of luci to a command", 32 * mib, inBytes},

	RicciFirst: {"a message to ricci before the login", 64 * kib, inBytes},
	// These have room for a cluster.conf and the batch around it.
	RicciMessage:  {"a message of ricci", configBytes + mib, inBytes},
	RicciElements: {"the elements of a message of ricci", configElements + 1000, "elements"},
	JoinRequest:   {"a request of a node that joins", 32 * kib, inBytes},
	// This has room for two files in base64.
	NodeCall:      {"a request to a node, or its reply", 3 * configBytes, inBytes},
	DaemonMessage: {"a request to a local daemon, or its reply", 4 * mib, inBytes},

	LuciHeaders:     {"the headers of a request to luci", 32 * kib, inBytes},
	LuciForm:        {"a form of luci", 256 * kib, inBytes},
	LuciConfig:      {"cluster.conf in luci", luciConfigBytes, inBytes},
	APIBody:         {"a request to luci's API", 2 * luciConfigBytes, inBytes},
	LuciBackup:      {"luci's backup, unpacked", 1024 * mib, inBytes},
	LuciBackupFile:  {"one file of luci's backup", 128 * mib, inBytes},
	LuciBackupFiles: {"the files of luci's backup", 200_000, "files"},
}
