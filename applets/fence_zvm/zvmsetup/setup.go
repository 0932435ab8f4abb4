// Package zvmsetup writes what z/VM needs to know of a cluster: directory entries,
// the virtual switch, who may fence, and the disks that the nodes share. It follows
// chapters 4 and 9.1 of the manual of the High Availability Option.
//
//	files, err := zvmsetup.Files(conf, zvmsetup.DirMaint)
//
// A person gives the files to z/VM. Values that only that person knows appear in
// angle brackets, passwords too: z/VM refuses <PASSWORD>, which is too long.
package zvmsetup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
)

// These are the directory managers.
const (
	DirMaint = "dirmaint"
	VMSecure = "vmsecure"
)

// Managers are all of them.
func Managers() []string { return []string{DirMaint, VMSecure} }

// ErrManager is a directory manager that is not known.
var ErrManager = errors.New("the directory managers are " + DirMaint + " and " + VMSecure)

// File is a file for z/VM or for the nodes.
type File struct{ Name, Text string }

// The guests beside the nodes, and the addresses of disks, as in the manual.
const (
	owner   = "COMMON"   // owns the shared disks, and never logs on
	manager = "CMANAGER" // administers the cluster from outside
	fencer  = "HAO"      // logs on to SMAPI, and to nothing else
	server  = "VSMREQIU" // the SMAPI server for IUCV
)

// disk is a minidisk of a 3390.
type disk struct {
	address   string
	cylinders int
	// mode is the access mode of its MDISK and LINK statements. With "MW", several guests may write at once.
	mode string
	// shared disks have no copy in z/VM's cache: a guest on another system would not
	// see what is written.
	shared bool
}

// The disks. Data and quorum are as large as in the manual; a Linux of today needs
// more than the RHEL 6 there.
var (
	cmsDisk    = disk{"0191", 5, "MR", false}
	dataDisk   = disk{"0153", 3338, "MW", true}
	quorumDisk = disk{"0200", 20, "MW", true}
	linuxDisks = []disk{{"0150", 10016, "M", false}, {"0151", 10016, "M", false}}
)

// setup is what a configuration means to z/VM.
type setup struct {
	conf     *config.Config // It is nil before there is a cluster.
	dirMaint bool
	nodes    []node
	shared   []disk // The user id owner has them for all nodes.
	// requesters are the user ids that may fence: the logins of fence_zvmip, and with fence_zvm the nodes themselves.
	requesters []string
	// users are the requesters that exist only for fencing, and so need directory entries of their own.
	users []string
	iucv  string // the SMAPI server of fence_zvm, "" without that agent
}

type node struct{ name, guest string }

// FilesForGuests are the files for a cluster that has no configuration yet. user fences the guests over TCP; ""
// means HAO.
func FilesForGuests(guests []string, user, directoryManager string) ([]File, error) {
	s := &setup{}
	for _, g := range guests {
		guest := strings.ToUpper(strings.TrimSpace(g))
		err := checkUserID(guest, "a guest")
		if err != nil {
			return nil, err
		}
		s.nodes = append(s.nodes, node{guest: guest})
	}
	user = strings.ToUpper(cmp.Or(user, fencer))
	err := checkUserID(user, "the fencing user")
	if err != nil {
		return nil, err
	}
	s.addRequester(user)
	return s.files(directoryManager)
}

// Files are the files for a cluster, in the order in which they are needed.
func Files(c *config.Config, directoryManager string) ([]File, error) {
	if len(c.Nodes) == 0 {
		return nil, errors.New("the configuration has no nodes")
	}
	s := &setup{conf: c}
	for _, n := range c.Nodes {
		if err := s.addNode(n); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(c.Set(resource.Builtin()).Resources, func(r *resource.Resource) bool {
		return r.Traits().SharedDisk
	}) {
		s.shared = append(s.shared, dataDisk)
	}
	if c.Quorumd != nil {
		s.shared = append(s.shared, quorumDisk)
	}
	return s.files(directoryManager)
}

func (s *setup) files(directoryManager string) ([]File, error) {
	if !slices.Contains(Managers(), directoryManager) {
		return nil, fmt.Errorf("'%s' is unknown: %w", directoryManager, ErrManager)
	}
	s.dirMaint = directoryManager == DirMaint
	s.settleAuthority()
	files := []File{{"README", s.readme()}, {"CLUSTER.EXEC", s.exec()}, {owner + ".DIRECT", s.owner()},
		{manager + ".DIRECT", s.guest(manager, nil)}}
	for _, n := range s.nodes {
		files = append(files, File{n.guest + ".DIRECT", s.guest(n.guest, s.shared)})
	}
	for _, n := range s.pair() {
		files = append(files, File{zvm.FlagOf(n.guest) + ".DIRECT", flagEntry(n.guest)})
	}
	for _, u := range s.users {
		files = append(files, File{u + ".DIRECT", "USER " + u + " <PASSWORD> 8K 8K G\n"})
	}
	// Each user id has one file, so a repeated file name means that an id is used twice.
	for i, f := range files {
		if slices.ContainsFunc(files[:i], func(o File) bool { return o.Name == f.Name }) {
			return nil,
				fmt.Errorf("%s is used for two user IDs: nodes, the fencing users, %s and %s need distinct names",
					strings.TrimSuffix(f.Name, ".DIRECT"), owner, manager)
		}
	}
	files = append(files, File{"PROFILE.EXEC", profile}, File{"VSMWORK1.AUTHLIST", s.authList()})
	if text := s.linux(); text != "" {
		files = append(files, File{"linux.sh", text})
	}
	return files, nil
}

// pair returns the nodes that need a flag guest. In a larger cluster, quorum decides a split.
func (s *setup) pair() []node {
	if len(s.nodes) != 2 {
		return nil
	}
	return s.nodes
}

// addNode finds the guest that a node is, and who fences it.
func (s *setup) addNode(n config.Node) error {
	short, _, _ := strings.Cut(n.Name, ".")
	guest := ""
	for _, d := range n.Devices() {
		get := func(name string) string { return strings.ToUpper(strings.TrimSpace(s.conf.FenceOptions(d).Get(name))) }
		switch s.conf.Agent(d) {
		case "fence_zvm":
			s.iucv = cmp.Or(get("ip"), server)
			if err := checkUserID(s.iucv, "the SMAPI server of fence device "+d.Name); err != nil {
				return err
			}
		case "fence_zvmip":
			login := cmp.Or(get("username"), fencer)
			if err := checkUserID(login, "the login of fence device "+d.Name); err != nil {
				return err
			}
			s.addRequester(login)
		default:
			continue
		}
		guest = cmp.Or(guest, get("plug"))
	}
	if guest == "" {
		guest = strings.ToUpper(short)
	}
	if err := checkUserID(guest, "node "+n.Name+" as a guest"); err != nil {
		return fmt.Errorf("%w; add port with its user id to its fence device", err)
	}
	s.nodes = append(s.nodes, node{n.Name, guest})
	return nil
}

// passwordSecret returns the name of the secret for the password of the user id that fences. That is the secret of the
// first fence_zvmip device that names one, or else a name that the configuration does not use for anything else.
func (s *setup) passwordSecret() string {
	for _, n := range s.conf.Nodes {
		for _, d := range n.Devices() {
			name, named := secrets.Named(s.conf.FenceOptions(d).Get("password"))
			if named && s.conf.Agent(d) == "fence_zvmip" {
				return name
			}
		}
	}
	name, used := "zvm", s.conf.NamedSecrets()
	for i := 2; slices.Contains(used, name); i++ {
		name = fmt.Sprintf("zvm%d", i)
	}
	return name
}

// checkUserID checks a name that ends up in files and commands of z/VM.
func checkUserID(name, what string) error {
	valid := name != "" && len(name) <= 8 && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@#$_-") == ""
	if !valid {
		return fmt.Errorf("%s: '%.20s' is not a valid z/VM user ID; use 1 to 8 letters, digits, @, #, $, _ or -",
			what, name)
	}
	return nil
}

func (s *setup) addRequester(user string) {
	if !slices.Contains(s.requesters, user) {
		s.requesters = append(s.requesters, user)
	}
}

// settleAuthority completes s.requesters, and derives s.users from them.
func (s *setup) settleAuthority() {
	isGuest := func(user string) bool {
		return user == manager || slices.ContainsFunc(s.nodes, func(n node) bool { return n.guest == user })
	}
	if s.requesters == nil && s.iucv == "" {
		s.addRequester(fencer) // there is no z/VM fence device yet
	}
	if slices.ContainsFunc(s.requesters, isGuest) {
		s.addRequester(fencer) // The manual advises against fencing with the login of a guest, so offer this one.
	}
	for _, r := range s.requesters {
		if !isGuest(r) {
			s.users = append(s.users, r)
		}
	}
	if s.iucv != "" {
		for _, n := range s.nodes {
			s.addRequester(n.guest)
		}
	}
}
