package corosyncconf

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// Running holds the values of a running corosync, by the keys of cmap_keys(7).
type Running map[string]string

// RunningKeys are the beginnings of the keys that Running needs.
var RunningKeys = []string{"totem.", "quorum.", "nodelist.node.", "runtime.config.totem.token",
	"runtime.config.totem.consensus"}

// Secret reports whether the nodes use a key that outsiders cannot know.
func (r Running) Secret() bool {
	// secauth counts only without crypto_hash. PublicKey is the key that anybody can derive from the cluster's name.
	authenticated := r["totem.crypto_hash"] != none
	if r["totem.crypto_hash"] == "" {
		authenticated = r["totem.secauth"] == "on"
	}
	return authenticated && r["totem.key"] != PublicKey(r["totem.cluster_name"])
}

// KeyFile returns the file that corosync has its key from, or "".
func (r Running) KeyFile() string {
	inline := r["totem.key"] != "" && r["totem.keyfile"] == ""
	if !r.Secret() || inline {
		return ""
	}
	return cmp.Or(r["totem.keyfile"], KeyPath)
}

// Links returns the numbers of corosync's links. All nodes have the same ones, so the first node stands for all.
func (r Running) Links() (out []int) {
	for link := range MaxLinks {
		if r[fmt.Sprintf("nodelist.node.0.ring%d_addr", link)] != "" {
			out = append(out, link)
		}
	}
	return out
}

// Differences returns the times, votes and links that are not as cluster.conf asks. The names and addresses are left
// to Compare.
func (r Running) Differences(c *config.Config) []string {
	return slices.Concat(r.settingDifferences(c), r.linkDifferences(c), r.voteDifferences(c))
}

// differences collects a sentence for each value that is not as it should be.
type differences []string

func (d *differences) compare(what, have, want string) {
	if have != want {
		*d = append(*d, fmt.Sprintf("%s is %s instead of %s", what, have, want))
	}
}

// settingDifferences compares the sections totem and quorum with what Translate would write into corosync.conf. The
// key is left out, because cluster.conf alone does not determine it. A value of totem that corosync does not show is
// no difference.
func (r Running) settingDifferences(c *config.Config) (out differences) {
	want := settings(c)
	// These change the quorum, so they must be off in corosync unless Translate sets them.
	for _, key := range []string{"two_node", "expected_votes", "device.votes", "last_man_standing",
		"auto_tie_breaker"} {
		want["quorum."+key] = cmp.Or(want["quorum."+key], "0")
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		aboutKey := strings.HasPrefix(key, "totem.crypto_") || strings.HasPrefix(key, "totem.key")
		if aboutKey || key == "totem.cluster_name" {
			continue
		}
		have := r[key]
		// An unset key of quorum is a difference, unless the wanted value is what corosync assumes anyway.
		isDefault := key == "quorum.expected_votes" && want[key] == strconv.Itoa(c.NodeVotes()+c.DeviceVotes())
		mustBeSet := strings.HasPrefix(key, "quorum.") && want[key] != "0" && !isDefault
		switch {
		case key == "totem.token" || key == "totem.consensus": // corosync computes these
			out.compare(key, cmp.Or(r["runtime.config."+key], have), want[key])
		case have != "":
			out.compare(key, have, want[key])
		case mustBeSet:
			out.compare(key, "unset", want[key])
		}
	}
	return out
}

// linkDifferences checks that corosync has each link of cluster.conf, on the right port.
func (r Running) linkDifferences(c *config.Config) (out differences) {
	for link, port := range Ports(c) {
		if !slices.Contains(r.Links(), link) {
			out = append(out, fmt.Sprintf("link %d is missing", link))
			continue
		}
		key := fmt.Sprintf("totem.interface.%d.mcastport", link)
		out.compare(key, cmp.Or(r[key], strconv.Itoa(defaultPort+link)), strconv.Itoa(port))
	}
	return out
}

// voteDifferences compares the votes of the nodes that both corosync and cluster.conf have.
func (r Running) voteDifferences(c *config.Config) (out differences) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		entry, isID := strings.CutSuffix(key, ".nodeid")
		if !isID || !strings.HasPrefix(key, "nodelist.") {
			continue
		}
		id, _ := strconv.Atoi(r[key]) // no node has the id 0
		if n := c.NodeByID(id); n != nil {
			out.compare("quorum_votes of "+n.Name, cmp.Or(r[entry+".quorum_votes"], "1"), strconv.Itoa(n.Votes))
		}
	}
	return out
}

// QdeviceDifferences returns where corosync's quorum device differs from <qdevice>. The judgement of the cluster's
// health relies on that element, so these differences count even if the administrator maintains corosync.conf.
func (r Running) QdeviceDifferences(c *config.Config) (out []string) {
	q, has := c.Qdevice, r["quorum.device.model"] == "net"
	switch {
	case has && q == nil:
		return []string{"it has a quorum device, but there is no <qdevice>"}
	case !has && q != nil:
		return []string{"it lacks the quorum device"}
	case !has:
		return nil
	}
	for _, setting := range []struct{ key, ifUnset, want string }{
		{"quorum.device.net.host", "unset", q.Host},
		{"quorum.device.net.algorithm", config.QdeviceFFSplit, q.Algorithm},
		{"quorum.device.votes", strconv.Itoa(c.NodeVotes() - 1), strconv.Itoa(q.Votes)},
	} {
		have := cmp.Or(r[setting.key], setting.ifUnset)
		if have != setting.want {
			out = append(out, fmt.Sprintf("%s is %s instead of %s", setting.key, have, setting.want))
		}
	}
	total := c.NodeVotes() + q.Votes
	// Without the key, Atoi fails, and expected becomes what corosync assumes by itself.
	expected, err := strconv.Atoi(r["quorum.expected_votes"])
	if err != nil && r["quorum.device.votes"] == "" {
		expected = total
	} else if err != nil {
		expected = c.NodeVotes() // At its start, corosync does not add the device's explicit votes.
	}
	if config.TwoQuorums(expected, total) { // A majority of the expected votes is at most half of the real ones.
		out = append(out, fmt.Sprintf("it needs quorum.expected_votes %d, or both sides of a split can have quorum",
			total))
	}
	return out
}

// settings returns what Translate writes into the sections totem, quorum and quorum.device.
func settings(c *config.Config) map[string]string {
	text, _ := Translate(c, Options{HaveKey: true}) // Its second result has only notes for the administrator.
	out := map[string]string{}
	Walk(text, func(string) {}, func(section, key, value string) {
		if section == "totem" || strings.HasPrefix(section, "quorum") {
			out[section+"."+key] = value
		}
	})
	return out
}

// remark matches a line with a remark behind a brace or a value of one word. In a longer value, such as a command, a
// "#" may mean something else.
var remark = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\w+\s*\{|\}|\w+\s*:\s*\S+\s)\s*#`)
})

// Walk reads a corosync.conf(5). It calls begin for each section and set for each value.
// Sections have their whole path: "nodelist.node".
func Walk(conf []byte, begin func(section string), set func(section, key, value string)) {
	var open []string
	for line := range strings.Lines(platform.Text(conf)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") {
			continue
		}
		if m := remark().FindStringSubmatch(line); m != nil {
			line = m[1]
		}
		key, value, _ := strings.Cut(line, ":")
		switch section, opens := strings.CutSuffix(line, "{"); {
		case opens:
			open = append(open, strings.TrimSpace(section))
			begin(strings.Join(open, "."))
		case line == "}" && len(open) > 0:
			open = open[:len(open)-1]
		default:
			set(strings.Join(open, "."), strings.TrimSpace(key), strings.TrimSpace(value))
		}
	}
}
