// This file generates the configuration of dlm_controld, the daemon of the distributed lock manager. That would
// normally fence failed nodes by itself. With the agent fence_domain, it only waits until fenced has done so.

package sharedstorage

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/haobox/haobox/conf/config"
)

// DLMHeader is the first line of the text of DLMWithFenced.
const DLMHeader = "# Generated from cluster.conf by haobox-dlm.service. Remove this line to keep your own changes.\n"

// DLMWithFenced returns a dlm.conf(5) that leaves all fencing to fenced. agent is the path
// of fence_domain. Options that cluster.conf does not set keep dlm_controld's defaults.
func DLMWithFenced(c *config.Config, agent string) string {
	var b strings.Builder
	// fenced knows which absent nodes left cleanly; dlm_controld would wait for them forever.
	fmt.Fprintf(&b, "%senable_startup_fencing=0\n", DLMHeader)
	if p := c.DLM.Protocol; p == "tcp" || p == "sctp" {
		fmt.Fprintf(&b, "protocol=%s\n", p)
	}
	// These options have the same names in both files. If <dlm> and <gfs_controld> both set one, <dlm> wins.
	for _, name := range []string{
		"log_debug", "enable_fencing", "enable_plock", "plock_debug", "plock_rate_limit", "plock_ownership",
		"drop_resources_time", "drop_resources_count", "drop_resources_age",
	} {
		for _, element := range []string{"dlm", "gfs_controld"} {
			if e := c.Doc.Root.Child(element); e != nil && e.Get(name) != "" {
				fmt.Fprintf(&b, "%s=%s\n", name, word(e.Get(name)))
				break
			}
		}
	}
	fmt.Fprintf(&b, "\nfence_all %s\n", agent)
	if dlm := c.Doc.Root.Child("dlm"); dlm != nil {
		for _, space := range dlm.ChildrenNamed("lockspace") {
			name := word(space.Get("name"))
			fmt.Fprintf(&b, "\nlockspace %s nodir=%s\n", name, cmp.Or(word(space.Get("nodir")), "0"))
			for _, master := range space.ChildrenNamed("master") {
				if n := c.Node(master.Get("name")); n != nil {
					fmt.Fprintf(&b, "master %s node=%d weight=%s\n",
						name, n.ID, cmp.Or(word(master.Get("weight")), "1"))
				}
			}
		}
	}
	return b.String()
}

// word removes blanks and line breaks, which dlm.conf cannot quote.
func word(s string) string { return strings.Join(strings.Fields(s), "") }

// DLMUsesFenced reports whether a dlm.conf leaves fencing to fenced.
func DLMUsesFenced(text string) bool {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "fence_all" {
			return strings.HasSuffix(f[1], "fence_domain")
		}
	}
	return false
}
