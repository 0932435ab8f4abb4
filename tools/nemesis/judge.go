// This file judges texts that other files have collected, and runs nothing. The texts are the log of the lab's client,
// the log of the watcher ("labtool watch", which sees where each address and server is), z/VM's log of logons and
// logoffs, and the output of haobox's commands.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/whatif"
)

// readClients reads the log of "labtool client", and maps each service that is answering to its node. The lines are
// "TIME up SERVICE OLD-NODE NEW-NODE SECONDS" and "TIME down SERVICE NODE".
func readClients(log string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(log) {
		f := strings.Fields(line)
		switch {
		case len(f) == 6 && f[1] == "up":
			service, node := f[2], f[4]
			all[service] = node
		case len(f) == 4 && f[1] == "down":
			service := f[2]
			delete(all, service)
		}
	}
	return all
}

// readParts reads the watcher's log, and maps each "part" to the node that has it now. A part is an IP address, or the
// server of a service under the name of that service. The lines that count are "TIME ip ADDRESS: OLD-NODE -> NEW-NODE"
// and "TIME server SERVICE: OLD-NODE -> NEW-NODE". "-" is no node.
func readParts(log string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(log) {
		f := strings.Fields(line)
		if len(f) != 6 {
			continue
		}
		if f[1] == "ip" || f[1] == "server" {
			part, node := strings.TrimSuffix(f[2], ":"), f[5]
			all[part] = node
		}
	}
	maps.DeleteFunc(all, func(_, node string) bool { return node == "-" })
	return all
}

// served checks that each service of the configuration answers, that its server and its addresses are on the node that
// answers, and that no other server or address is active. owners is from readClients, and parts from readParts.
func served(c conf, owners, parts map[string]string) error {
	want := map[string]string{}
	for s, all := range c.addresses() {
		for _, part := range append(all, s) {
			want[part] = owners[s]
		}
	}
	for _, s := range c.services() {
		if owners[s] == "" {
			return fmt.Errorf("%s does not answer", s)
		}
	}
	if !maps.Equal(parts, want) {
		return fmt.Errorf("servers and addresses are at %v, and belong at %v", parts, want)
	}
	return nil
}

// A status is what rgmanager says on its socket.
type status struct {
	Quorate       bool
	ConfigVersion int `json:"config_version"`
	Nodes         []struct {
		Name   string
		Online bool
	}
	Services []struct {
		Name        string
		Successor   string `json:"heir"`
		Owner       string `json:"owner_name"`
		StateName   string `json:"state_name"`
		Wait        struct{ For string }
		Replication *replication
	}
}

// replication is the state of a replicated database.
type replication struct {
	// Followers are the standbys that stream from the primary.
	Followers []struct{}
	// Data says in words what each node holds. Holds is "" until the node has reported that.
	Data []struct{ Node, Holds string }
}

// newest returns the node whose data go furthest on the highest timeline, or "" unless all have said what they hold.
// It does not wait for the node damaged, whose disk is known to be faulty.
func (r *replication) newest(damaged string) (node string) {
	var furthest []int
	for _, d := range r.Data {
		if d.Node == damaged && d.Holds == "" {
			continue
		}
		var high, low, timeline int
		if _, err := fmt.Sscanf(d.Holds, "data up to %X/%X on timeline %d", &high, &low, &timeline); err != nil {
			return ""
		}
		if end := []int{timeline, high, low}; slices.Compare(end, furthest) > 0 {
			node, furthest = d.Node, end
		}
	}
	return node
}

// misses reports whether a node is in the configuration, but not a member.
func (s status) misses(node string) bool {
	for _, n := range s.Nodes {
		if n.Name == node {
			return !n.Online
		}
	}
	return false
}

// sees reports whether a node is in the configuration, and a member.
func (s status) sees(node string) bool {
	for _, n := range s.Nodes {
		if n.Name == node {
			return n.Online
		}
	}
	return false
}

// settled checks that rgmanager uses this configuration, and that each service is started. If successors is set, each
// service must also have a successor (its "heir"): a node that would take it over.
func (s status) settled(c conf, successors bool) error {
	if want := c.number("config_version"); s.ConfigVersion != want {
		return fmt.Errorf("rgmanager has the configuration %d, not %d", s.ConfigVersion, want)
	}
	for _, g := range s.Services {
		if g.StateName != "started" {
			return fmt.Errorf("%s is %s", g.Name, g.StateName)
		}
		if successors && g.Successor == "" {
			return fmt.Errorf("%s has no heir", g.Name)
		}
	}
	return nil
}

var (
	onlineRow  = regexp.MustCompile(`Online.*rgmanager`)
	serviceRow = regexp.MustCompile(`(?m)^ service:(\S+) +(\S+) +(.*?) *$`)
	noVictims  = regexp.MustCompile(`(?ms)^victim count +0$.*^wait state +none$`)
)

// toolsAgree compares what "clustat; fence_tool ls" printed with what the clients see. count is the number of nodes,
// and owners is from readClients.
func toolsAgree(text string, count int, owners map[string]string) error {
	if len(onlineRow.FindAllString(text, -1)) != count {
		return errors.New("clustat does not show rgmanager on all nodes")
	}
	shown := map[string]string{}
	for _, m := range serviceRow.FindAllStringSubmatch(text, -1) {
		service, owner, state := m[1], m[2], m[3]
		shown[service] = owner
		if state != "started" {
			return fmt.Errorf("clustat shows %s as %s", service, state)
		}
	}
	if !maps.Equal(shown, owners) {
		return fmt.Errorf("clustat shows %v, and clients see %v", shown, owners)
	}
	if !noVictims.MatchString(text) ||
		!regexp.MustCompile(fmt.Sprintf(`(?m)^member count +%d$`, count)).MatchString(text) {
		return errors.New("the fence domain is not complete")
	}
	return nil
}

// A page is what "haobox status --json" prints.
type page struct {
	Level    string
	Problems []struct{ Kind, Text, Remedy string }
	Services []struct{ Name, State string }
	CanLose  []string `json:"can_lose"`
	Promises []whatif.Answer
	// text and exitsZero are the output and the exit status of the command.
	text      string
	exitsZero bool
}

var errNoOracle = errors.New(`"haobox status --json" has no field promises; for such a build, say -oracle=false`)

// readPage decodes a page. oracle says that the run tests the claim of status that the cluster can lose certain
// nodes. The page must then have a promise, which says what would happen, for each node in can_lose.
func readPage(text string, oracle bool) (p page, err error) {
	if json.Unmarshal([]byte(text), &p) != nil {
		return p, fmt.Errorf(`"haobox status --json" printed %.100q`, text)
	}
	hasPromises := p.CanLose != nil && len(p.Promises) >= len(p.CanLose)
	if oracle && !hasPromises {
		return p, errNoOracle
	}
	return p, nil
}

// good returns nil if the page has the level "good", and otherwise an error with its first problem.
func (p page) good() error {
	switch {
	case p.Level == "good":
		return nil
	case len(p.Problems) > 0:
		return fmt.Errorf("haobox status is %s: %s", p.Level, p.Problems[0].Text)
	}
	return fmt.Errorf("haobox status is %s", p.Level)
}

// in lists the services that are in a state.
func (p page) in(state string) (all []string) {
	for _, s := range p.Services {
		if s.State == state {
			all = append(all, s.Name)
		}
	}
	return all
}

// conceals reports whether "haobox status" hides the outage of a service by exiting with 0. The caller knows that the
// service does not answer. That is no fault if it is disabled, or if the node has not heard of it.
func (p page) conceals(service string) bool {
	return p.exitsZero && slices.ContainsFunc(p.Services, func(s struct{ Name, State string }) bool {
		return s.Name == service && s.State != "disabled"
	})
}

// victim picks one of the nodes that status says the cluster can lose, but never keep. It returns "" if there is none.
// rank counts them from 1, and wraps around.
func (p page) victim(rank int, keep string) string {
	all := slices.DeleteFunc(slices.Clone(p.CanLose), func(n string) bool { return n == keep })
	if len(all) == 0 {
		return ""
	}
	return all[(rank-1)%len(all)]
}

// wasWell matches the watcher's complaint that a node went down although it had not failed.
var wasWell = regexp.MustCompile(`VIOLATION (n\d) was well`)

// blameless returns an error if the logs of the watcher and of z/VM show harm that the round does not excuse. doomed
// are the nodes that may lose their power in this round. bystanders are the services that must not be interrupted.
func blameless(watch, power string, doomed map[string]bool, bystanders []string) error {
	for line := range strings.Lines(watch) {
		// The watcher forgets at a boot that a node has failed; it may still be fenced for that.
		m := wasWell.FindStringSubmatch(line)
		excused := m != nil && doomed[m[1]]
		if strings.Contains(line, "VIOLATION") && !excused {
			return errors.New(strings.TrimSpace(line))
		}
		if _, n, found := strings.Cut(strings.TrimSpace(line), "the watchdog resets "); found && !doomed[n] {
			return fmt.Errorf("%s was reset by its watchdog without a reason", n)
		}
	}
	for line := range strings.Lines(power) {
		f := strings.Fields(strings.ToLower(line))
		isLogoff := len(f) == 3 && f[2] == "logoff" // The line is "TIME GUEST logoff".
		if isLogoff && !doomed[f[1]] {
			return fmt.Errorf("%s lost its power without a reason", f[1])
		}
	}
	for _, s := range bystanders {
		if strings.Contains(watch, " server "+s+":") {
			return fmt.Errorf("%s had nothing to do with it and was interrupted", s)
		}
	}
	return nil
}
