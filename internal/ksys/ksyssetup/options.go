package ksyssetup

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/ksys"
)

// Options are the answers and switches of one run.
type Options struct {
	// Type is "ha", "dr" or "" to be asked.
	Type  string
	Nodes []string
	Disk  string
	Site1 Site
	Site2 Site
	// ClusterName is "" for <first node>_cluster.
	ClusterName string
	Startup     string // OFAN or OHN
	StartMode   string // "", background or foreground
	Interval    int    // seconds
	Stabilize   int    // seconds
	Restarts    int
	Heartbeat   string // "", unicast or multicast
	Existing    string // reuse, update or abort
	Rhosts      string // write or keep
	Layout      string // wrapper, hardlink or copy
	NoOnline    bool
	Wait        time.Duration
	DryRun      bool
	Probe       bool // A dry run may query the system.
	Resume      bool
	Rollback    bool // After a failed step, undo what this run has added.
	PaperOutput bool // Print what IBM's original script prints.
	Yes         bool // Ask no questions.
	ForceXML    bool // Replace a ksysmgr.xml that cannot be edited.

	// These describe the machine. The caller fills them in.
	LocalNode  string
	StateDir   string // of the scripts
	Root       bool   // effective user 0, and not by setuid
	HavePHA    bool   // clmgr is there
	HaveLspv   bool
	HaveLslpp  bool
	HaveRemote bool // cl_rsh is there
}

// Site is one site of a linked cluster.
type Site struct {
	Name  string
	Nodes []string
	Disk  string
}

// DefaultOptions returns the options used when no flags are given. The monitor's
// values give the restart interval that the paper prints: 1.1 x 1 x (60 + 120) =
// 198 s; the factors are ours.
func DefaultOptions() Options {
	return Options{
		Site1: Site{Name: "site1"}, Site2: Site{Name: "site2"}, Startup: "OFAN", Interval: 60,
		Stabilize: 120, Restarts: 1,
		Existing: "reuse", Rhosts: "write", Layout: "wrapper", Wait: 600 * time.Second,
		StateDir: ksys.DefaultConfig().StateDir,
	}
}

// SplitNodes reads a list separated by commas; blanks do not count.
func SplitNodes(text string) []string {
	var out []string
	for _, n := range strings.Split(text, ",") {
		n = strings.TrimSpace(n)
		if n != "" {
			out = append(out, n)
		}
	}
	return out
}

// mayQuery reports whether the run may query the system.
func (o *Options) mayQuery() bool { return !o.DryRun || o.Probe }

// allNodes are the nodes of the cluster.
func (o *Options) allNodes() []string {
	if o.Type == "dr" {
		return slices.Concat(o.Site1.Nodes, o.Site2.Nodes)
	}
	return o.Nodes
}

func (o *Options) clusterName() string {
	if o.ClusterName != "" {
		return o.ClusterName
	}
	nodes := o.allNodes()
	if len(nodes) == 0 {
		return ""
	}
	name := strings.Map(func(r rune) rune {
		if strings.ContainsRune(letters+digits+"_", r) {
			return r
		}
		return '_'
	}, ksys.FirstLabel(nodes[0]))
	return name + "_cluster"
}

const (
	maxNodes = 16
	letters  = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	digits   = "0123456789"
)

// isName reports whether a name has 1 to 64 characters, all of which are in allowed, and the first one in initial.
func isName(name, initial, allowed string) bool {
	if name == "" || len(name) > 64 {
		return false
	}
	return strings.ContainsRune(initial, rune(name[0])) && strings.Trim(name, allowed) == ""
}

// badNode says what is wrong with a node name, "" if nothing.
func badNode(n string) string {
	if !isName(n, letters+digits, letters+digits+"._-") {
		return fmt.Sprintf("node name %q: use up to 64 letters, digits, dots, dashes and underscores, "+
			"beginning with a letter or digit", n)
	}
	return ""
}

// checkNodes returns the faults of a list of nodes, which must have from low to maxNodes entries.
func checkNodes(nodes []string, low int) []string {
	var faults []string
	seen := map[string]bool{}
	for _, n := range nodes {
		if f := badNode(n); f != "" {
			faults = append(faults, f)
			continue
		}
		label := ksys.ShortName(n)
		if seen[label] {
			faults = append(faults, fmt.Sprintf("node %s is named twice", n))
		}
		seen[label] = true
	}
	if len(nodes) < low || len(nodes) > maxNodes {
		faults = append(faults, fmt.Sprintf("%d node(s) given; %d to %d are needed", len(nodes), low, maxNodes))
	}
	return faults
}

// checkDiskName returns the faults of a disk's name.
func checkDiskName(d string) []string {
	if !isPVID(d) && !isHdisk(d) {
		return []string{fmt.Sprintf("disk %q: give hdisk and a number, or the 16 digits of a PVID", d)}
	}
	return nil
}

// isHdisk reports whether a disk is named by "hdisk" and up to six digits.
func isHdisk(disk string) bool {
	number, ok := strings.CutPrefix(disk, "hdisk")
	return ok && len(number) <= 6 && isName(number, digits, digits)
}

// badCluster says what is wrong with the name of a cluster or a site, "" if nothing.
func badCluster(n string) string {
	if !isName(n, letters, letters+digits+"_") {
		return fmt.Sprintf("cluster name %q: use up to 64 letters, digits and underscores, beginning with a letter", n)
	}
	return ""
}

// staticFaults returns the faults that can be seen without asking anything.
func (o *Options) staticFaults() []string {
	var out []string
	if o.Type == "dr" {
		out = slices.Concat(checkNodes(o.Site1.Nodes, 1), checkNodes(o.Site2.Nodes, 1))
		if len(out) == 0 {
			out = checkNodes(o.allNodes(), 2)
		}
		out = slices.Concat(out, checkDiskName(o.Site1.Disk), checkDiskName(o.Site2.Disk))
		if o.Site1.Name == o.Site2.Name {
			out = append(out, fmt.Sprintf("both sites are named %q", o.Site1.Name))
		}
		for _, s := range []string{o.Site1.Name, o.Site2.Name} {
			if badCluster(s) != "" {
				out = append(out,
					fmt.Sprintf("site name %q: use letters, digits and underscores, beginning with a letter", s))
			}
		}
	} else {
		out = slices.Concat(checkNodes(o.Nodes, 2), checkDiskName(o.Disk))
	}
	if f := badCluster(o.clusterName()); f != "" {
		out = append(out, f)
	}
	oneOf := func(what, v string, words ...string) {
		if !slices.Contains(words, v) {
			out = append(out,
				fmt.Sprintf("%s %q: use one of %s", what, v, strings.Trim(strings.Join(words, ", "), ", ")))
		}
	}
	oneOf("--startup", o.Startup, "OFAN", "OHN")
	oneOf("--start-mode", o.StartMode, "", "background", "foreground")
	oneOf("--heartbeat", o.Heartbeat, "", "unicast", "multicast")
	oneOf("--existing", o.Existing, "reuse", "update", "abort")
	oneOf("--rhosts", o.Rhosts, "write", "keep")
	oneOf("--layout", o.Layout, "wrapper", "hardlink", "copy")
	if o.Interval < 46 || o.Interval > 3600 {
		out = append(out,
			fmt.Sprintf("--monitor-interval %d: use 46 to 3600, because the monitor takes up to 45 s", o.Interval))
	}
	leastStabilize := 120
	if o.Yes {
		leastStabilize = 10
	}
	if o.Stabilize < leastStabilize || o.Stabilize > 3600 {
		out = append(out,
			fmt.Sprintf("--stabilization %d: use 120 to 3600, because the start script takes up to 110 s; "+
				"--yes allows less", o.Stabilize))
	}
	if o.Restarts < 0 || o.Restarts > 10 {
		out = append(out, fmt.Sprintf("--restart-count %d: use 0 to 10", o.Restarts))
	}
	return out
}

// scripts are the four programs that PowerHA calls, in the order of the file
// collection.
var scripts = []string{"longrunmonksys", "startupmonksys", "startksys", "stopksys"}

func scriptPath(name string) string { return path.Join(ksys.ScriptDir, name) }

// binary is where the package for AIX has this program; see tools/pack-aix.
const binary = "/opt/haobox/bin/haobox"

// WrapperText is the content of a wrapper: a regular file, because members of
// a file collection are copied to the other nodes.
func WrapperText(name string) []byte {
	return []byte("#!/bin/sh\nexec " + binary + " " + name + " \"$@\"\n")
}
