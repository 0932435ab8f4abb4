// This file tests the advice in haobox's messages. It finds the quoted commands in the output of "haobox status" and
// of failed commands (the "tips"), and types them as an operator would who has no judgement of their own. Advice that
// does harm, or that leads nowhere, then fails the round. A round is one run of faults and repairs on a test
// cluster, the "lab", whose nodes are named n1, n2 and so on.

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A tip is a command that a node has advised.
type tip struct {
	// from is that node. where is the node on which to type it, or aMember.
	from, where, command string
	// rank counts the commands before it in its remedy.
	rank int
}

// aMember stands for a node with quorum other than the one that gives the advice.
const aMember = "a member"

var (
	// quotedCommand matches a command in quotes. Its groups are the command, and where to type it, if that is said.
	quotedCommand = regexp.MustCompile(
		`"((?:haobox|systemctl|cman_tool|fence_ack_manual|cp|rm) [^"]+)"(?: on (n\d|a member|a node|another))?`)
	// takeover matches the commands that go on without another node. Its group is the node that is said to be off.
	takeover = regexp.MustCompile(
		`(?:start --alone --confirm-off|fence confirm|fence_ack_manual) (\S+)|start --alone|cman_tool expected`)
	// untypable matches the commands that only show something, or that need more than the advice says.
	untypable = regexp.MustCompile(`^\S+ (status|why|logs|init|cluster restore|config check)\b|` +
		` (list|show|edit|diff|history|status)\b|` +
		`\b(NODE|NAME|FILE|HOST|TOKEN)\b|\.\.\.`)
	joinLine = regexp.MustCompile(`(?m)^\s*(haobox join .*)$`)
	nodeName = regexp.MustCompile(`\bn\d\b`)
)

// readTips returns the commands in a text that a node has printed.
func readTips(node, text string) (tips []tip) {
	for _, m := range quotedCommand.FindAllStringSubmatch(text, -1) {
		command, where := m[1], cmp.Or(m[2], node)
		t := tip{from: node, where: where, command: command, rank: len(tips)}
		if !nodeName.MatchString(t.where) {
			t.where = aMember
		}
		if t.command == "haobox join" { // Its help says where to get the arguments.
			t.where, t.command = aMember, "haobox node invite "+node
		}
		// A node is told to keep its own configuration only if the cluster is gone for good, which it never is here.
		if !untypable.MatchString(t.command) && !strings.HasSuffix(t.command, "--config-from "+node) {
			tips = append(tips, t)
		}
	}
	return tips
}

// tips returns all that the status page of a node advises. If a remedy says to run a command "there", that means the
// first node that the problem names.
func (p page) tips(node string) (tips []tip) {
	for _, x := range p.Problems {
		where := node
		if strings.Contains(x.Remedy, `" there`) {
			where = cmp.Or(nodeName.FindString(x.Text), node)
		}
		tips = append(tips, readTips(where, x.Text+"; "+x.Remedy)...)
	}
	return tips
}

// nextTip chooses among the tips that were typed least often. The first command of a remedy goes before the others.
func nextTip(tips []tip, typed map[tip]int) tip {
	return slices.MinFunc(tips, func(a, b tip) int { return cmp.Or(typed[a]-typed[b], a.rank-b.rank) })
}

// consult asks haobox status on some machines. It returns their advice, and the first complaint.
func (r *round) consult(machines []string) (tips []tip, complaint error) {
	for _, n := range machines {
		p, err := r.page(n)
		if err != nil { // The message of a failed command may have advice, too.
			tips = append(tips, readTips(n, p.text+err.Error())...)
		} else {
			err = p.good() // It says why the status is not good.
		}
		tips = append(tips, p.tips(n)...)
		if err != nil && complaint == nil {
			complaint = fmt.Errorf("on %s: %w", n, err)
		}
	}
	return tips, complaint
}

// member returns a node with quorum other than the given one, or "".
func (r *round) member(except string) string {
	for _, n := range r.shape.nodes() {
		s, err := r.lab.status(n)
		hasQuorum := err == nil && s.Quorate
		if hasQuorum && n != except {
			return n
		}
	}
	return ""
}

// follow types a tip, agrees to every question, and returns what the command advises if it fails.
func (r *round) follow(t tip) []tip {
	if t.where == aMember {
		t.where = r.member(t.from)
	}
	line := t.command
	help, _ := r.lab.ask(t.where, toolLimit, line+" --help") // Without it, the command gets no options.
	if strings.Contains(help, "--yes") {
		line += " --yes"
	}
	if strings.Contains(help, "--wait TIME") {
		// rest is the operator's usual patience, and slack stretches it on a slow computer.
		line += fmt.Sprint(" --wait ", rest*r.lab.slack)
	}
	r.followed = append(r.followed, t.where+"# "+t.command)
	out, err := r.lab.exec(t.where, commandLimit, "echo "+password+" | "+line+" 2>&1")
	// "haobox node invite NODE" prints a join command, which is then typed on that node.
	m := joinLine.FindStringSubmatch(out)
	if m != nil && err == nil {
		t.where = cmp.Or(nodeName.FindString(t.command), t.from)
		out, err = r.lab.exec(t.where, commandLimit, m[1]+" 2>&1")
	}
	if err == nil {
		return nil
	}
	return readTips(t.where, out)
}

// followTakeoverAdvice follows the advice to go on without another node, on each node, while the faults of the round
// last. A fault may hide every sign of life, so the operator confirms only what is true, as the advice demands.
// It is in the table of actions, which passes each a step, but it needs none.
func (r *round) followTakeoverAdvice(step) {
	r.sleep(r.noticeLimit() - time.Since(r.injectedAt)) // Wait until the nodes must have noticed the fault.
	for _, n := range r.shape.nodes() {
		tips, _ := r.consult([]string{n})
		i := slices.IndexFunc(tips, func(t tip) bool {
			m := takeover.FindStringSubmatch(t.command)
			if m == nil {
				return false
			}
			saidToBeOff := m[1]
			return saidToBeOff == "" || r.lab.is(saidToBeOff, "off")
		})
		if i >= 0 {
			r.follow(tips[i])
		}
	}
}
