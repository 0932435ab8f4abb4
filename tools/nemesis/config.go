// This file has the actions that change cluster.conf while faults happen. It edits the file as text, with regular
// expressions. Service sK has the address NETWORK.(99+K), so s1 has NETWORK.100.
//
// A round may draw the same action twice. So some patterns also match what they add, and then do not add it again. The
// "operator" is the part of nemesis that acts as an administrator after the "repair", at which a round ends its
// faults.

package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// hardService is the service with hardrecovery="1": a node that cannot stop it is fenced.
const hardService = "s2"

// longerToken is what the action "totem" adds, in milliseconds.
const longerToken = 1000

// A conf is the text of a cluster.conf, in the layout of "lab conf".
type conf string

func (c conf) replace(pattern, with string) conf {
	return conf(regexp.MustCompile(pattern).ReplaceAllString(string(c), with))
}

// number returns the value of the first attribute with that name, or 0.
func (c conf) number(attribute string) int {
	m := regexp.MustCompile(` ` + attribute + `="(\d+)"`).FindStringSubmatch(string(c))
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(m[1])
	return n
}

func (c conf) set(attribute string, n int) conf {
	return c.replace(` `+attribute+`="\d+"`, fmt.Sprintf(` %s="%d"`, attribute, n))
}

// serviceElement returns a pattern for the services whose names match name. Its first group is the name.
func serviceElement(name string) string { return `(?s) *<service name="(` + name + `)".*?</service>\n` }

func (c conf) without(service string) conf { return c.replace(serviceElement(service), "") }

// with adds the service sK after all others, in place of an earlier one of that name.
func (c conf) with(k int, network string) conf {
	name := fmt.Sprint("s", k)
	return c.without(name).replace(`  </rm>`, fmt.Sprintf(`    <service name="%[1]s" recovery="relocate">
      <ip address="%[2]s.%[3]d/24"/>
      <script name="%[1]s" file="/lab/svc/%[1]s"/>
    </service>
$0`, name, network, 99+k))
}

var addressOfIP = regexp.MustCompile(`<ip address="([0-9.]+)`)

// addresses returns the IP addresses of each service.
func (c conf) addresses() map[string][]string {
	all := map[string][]string{}
	for _, s := range regexp.MustCompile(serviceElement(`s\d`)).FindAllStringSubmatch(string(c), -1) {
		for _, m := range addressOfIP.FindAllStringSubmatch(s[0], -1) {
			all[s[1]] = append(all[s[1]], m[1])
		}
	}
	return all
}

func (c conf) services() []string { return slices.Sorted(maps.Keys(c.addresses())) }

// Each of these changes lasts until the cluster is well with it. The operator then goes back to the first file. A row
// has the name, the kinds of the arguments (S is a service, C one of badChanges), the weight, the traits, and the
// function that makes the change.
var configActions = []*action{
	{"configure", "", 1, harmless, func(r *round, _ step) { r.configure(r.conf) }},
	{"add-service", "", 1, 0, func(r *round, _ step) { r.configure(r.conf.with(r.shape.count+1, r.lab.network)) }},
	{"remove-service", "S", 1, 0, func(r *round, s step) { r.configure(r.conf.without(s.service())) }},
	{"change-service", "S", 1, 0, func(r *round, s step) {
		r.configure(r.conf.secondAddress(s.service(), r.lab.network))
	}},
	{"totem", "", 1, 0, func(r *round, _ step) {
		longer := longerToken
		if r.shape.qdisk { // A whole second would change the disk's tko, which a running cluster refuses.
			longer = 100
		}
		r.configure(r.conf.set("token", r.conf.number("token")+longer))
	}},
	{"fence-values", "", 1, 0, func(r *round, _ step) { r.configure(r.conf.fenceValues()) }},
	{"typo", "", 1, 0, func(r *round, _ step) {
		r.typo = true // The password of the fence device is wrong until the round corrects it after the repair.
		r.configure(r.conf.replace(`passwd="SECRET"`, `passwd="SECERT"`))
	}},
	{"change", "C", 4, optional | hidden, (*round).tryBadChange},
}

// secondAddress gives the service sK the further address NETWORK.15K.
func (c conf) secondAddress(service, network string) conf {
	ip := fmt.Sprintf(`<ip address="%s.15%s/24"/>`, network, service[1:])
	return c.replace(`(?:`+regexp.QuoteMeta(ip)+`)?(<script name="`+service+`")`, ip+"$1")
}

// fenceValues changes a setting of fenced, and one of the fence devices.
func (c conf) fenceValues() conf {
	if !strings.Contains(string(c), "<fence_daemon") {
		c = c.replace(`  <clusternodes>`, "  <fence_daemon/>\n$0")
	}
	return c.replace(`<fence_daemon( post_fail_delay="1")?`, `<fence_daemon post_fail_delay="1"`).
		replace(`<fencedevice( power_timeout="50")? `, `<fencedevice power_timeout="50" `)
}

// badChanges must be refused, or do no harm.
var badChanges = []string{"port", "member", "address", "name", "same-version"}

// spoil makes one of badChanges.
func (c conf) spoil(change string, cluster shape, network string) conf {
	last := fmt.Sprint("n", cluster.count)
	switch change {
	case "port":
		return c.replace(`<cman( port="5415")? `, `<cman port="5415" `)
	case "member":
		return c.replace(` *<(clusternode|failoverdomainnode) name="`+last+`".*\n`, "")
	case "address": // n9 is in the lab's /etc/hosts, and no machine has its address
		return c.replace(`node name="`+last+`"`, `node name="n9"`)
	case "name":
		return c.replace(`<cluster name="lab"`, `<cluster name="other"`)
	}
	return c.with(cluster.count+1, network) // "same-version": the change is valid, but the caller keeps the version.
}

const activate = "cman_tool version -r -S"

// spread copies a file to the nodes that can take it, and says whether all did.
func (r *round) spread(c conf) bool {
	r.lab.write("shared/cluster.conf", string(c))
	all := true
	for _, n := range r.shape.nodes() {
		err := r.on(n,
			"install -m 640 /lab/cluster.conf /etc/cluster/.new && mv /etc/cluster/.new /etc/cluster/cluster.conf")
		if err != nil {
			all = false
		}
	}
	return all
}

// configure gives a file the next version, copies it and activates it. If that fails anywhere, the operator does it
// again after the repair. Otherwise the version is noted in r.activated, and all nodes must come to use the file
// without any help.
func (r *round) configure(c conf) {
	r.version += 2 // If haobox rolls a change back, that takes the next version.
	r.conf = c.set("config_version", r.version)
	copied, version := r.spread(r.conf), r.version
	command := activate
	if r.typo {
		command += " -Dwarn" // The preflight would refuse it.
	}
	r.busy.Go(func() {
		if _, err := r.lab.exec(r.console(), commandLimit, command); err == nil && copied {
			r.activated.Store(version, true)
		}
	})
}

// tryBadChange tries a change that would break the cluster. If haobox refuses it, the operator puts the old file back.
// If not, the round is judged with the new one.
func (r *round) tryBadChange(s step) {
	c := r.conf.spoil(s.arg(aChange), r.shape, r.lab.network)
	if s.arg(aChange) != "same-version" {
		r.version += 2
		c = c.set("config_version", r.version)
	}
	copied := r.spread(c)
	if _, err := r.lab.exec(r.console(), commandLimit, activate); err == nil {
		r.conf = c
	} else {
		copied = r.spread(r.conf) && copied
	}
	if !copied { // A node may have the wrong file, so the operator must activate r.conf again.
		r.activated.Delete(r.conf.number("config_version"))
	}
}
