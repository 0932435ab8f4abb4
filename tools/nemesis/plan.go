package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A shape is a kind of cluster: "3" has three nodes, "2q" two and a quorum disk, "3d" three and a database.
// That has the layout of Debian's packages; in "3r" it has RHEL's.
type shape struct {
	count                 int
	qdisk, database, rhel bool
}

func parseShape(text string) (shape, error) {
	digits, rhel := strings.CutSuffix(text, "r")
	digits, database := strings.CutSuffix(digits, "d")
	database = database || rhel
	digits, qdisk := strings.CutSuffix(digits, "q")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 2 || n > 8 { // the lab has nine services, and one is kept for add-service
		return shape{}, fmt.Errorf("%q is not a cluster: write 2 to 8, and a q after it for a quorum disk", text)
	}
	if database && n > len(roles) {
		return shape{}, fmt.Errorf("%q is not a cluster: one with a database has two or three nodes", text)
	}
	return shape{n, qdisk, database, rhel}, nil
}

func (s shape) String() string {
	text := fmt.Sprint(s.count)
	if s.qdisk {
		text += "q"
	}
	if s.rhel {
		text += "r"
	} else if s.database {
		text += "d"
	}
	return text
}

func (s shape) nodes() []string    { return names("n", s.count) }
func (s shape) services() []string { return names("s", s.count) }

func names(letter string, count int) (all []string) {
	for k := range count {
		all = append(all, fmt.Sprint(letter, k+1))
	}
	return all
}

// A step is an action with its arguments, and the time until the next one or the repair.
type step struct {
	*action
	args  []string
	pause time.Duration
}

// arg is the argument of a kind, or empty.
func (s step) arg(kind byte) string {
	if i := strings.IndexByte(s.takes, kind); i >= 0 {
		return s.args[i]
	}
	return ""
}

func (s step) node() string    { return s.arg(aNode) }
func (s step) service() string { return s.arg(aService) }

// A plan is a round. Its line has all that is needed to play it again: "3 on n1,n1,n3: logoff n1 +0.7 move s2 n3 +4".
type plan struct {
	shape shape
	// owners are the nodes of s1, s2, ... when the round begins. Without them the services stay where they are.
	owners []string
	steps  []step
}

func (p plan) String() string {
	line := p.shape.String()
	if p.owners != nil {
		line += " on " + strings.Join(p.owners, ",")
	}
	line += ":"
	for _, s := range p.steps {
		line += fmt.Sprintf(" %s +%g",
			strings.Join(append([]string{s.name}, s.args...), " "), float64(s.pause.Milliseconds())/1000)
	}
	return line
}

var (
	headOfLine = regexp.MustCompile(`^(\w+)(?: on (\S+))?: (.*)$`)
	stepOfLine = regexp.MustCompile(`^\s*([^+]+) \+([0-9.]+)`)
)

// parsePlan reads a line. One without a head is for the given cluster.
func parsePlan(line string, cluster shape) (plan, error) {
	p, rest := plan{shape: cluster}, strings.TrimSpace(line)
	if m := headOfLine.FindStringSubmatch(rest); m != nil {
		var err error
		if p.shape, err = parseShape(m[1]); err != nil {
			return p, err
		}
		if rest = m[3]; m[2] != "" {
			p.owners = strings.Split(m[2], ",")
		}
	}
	stranger := func(n string) bool { return !slices.Contains(p.shape.nodes(), n) }
	if p.owners != nil && (len(p.owners) != p.shape.count || slices.ContainsFunc(p.owners, stranger)) {
		return p, errors.New(`name one node for each service after "on"`)
	}
	for rest != "" || p.steps == nil {
		m := stepOfLine.FindStringSubmatch(rest)
		if m == nil {
			return p, fmt.Errorf(`%q is not a step: write one like "logoff n1 +4"`, rest)
		}
		s, err := parseStep(strings.Fields(m[1]), m[2], p.shape)
		if err != nil {
			return p, err
		}
		p.steps, rest = append(p.steps, s), rest[len(m[0]):]
	}
	return p, nil
}

func parseStep(words []string, seconds string, cluster shape) (s step, err error) {
	if s.action, s.args = find(words[0]), words[1:]; s.action == nil {
		return s, fmt.Errorf("there is no action %s; nemesis -h lists them", words[0])
	}
	if (cluster.database || s.is(needsDatabase|identity)) && !s.suits(cluster) {
		return s, fmt.Errorf("%s cannot happen to the cluster %s", s.name, cluster)
	}
	if len(s.args) != len(s.takes) {
		return s, fmt.Errorf("%s takes %d arguments, not %d", s.name, len(s.takes), len(s.args))
	}
	for i, arg := range s.args {
		isPath := s.takes[i] == aFile && strings.HasPrefix(arg, "/")
		if all := choices(s.takes[i], cluster); !slices.Contains(all, arg) && !isPath {
			return s, fmt.Errorf("%s cannot take %s: write one of %s", s.name, arg, strings.Join(all, ", "))
		}
	}
	s.pause, err = time.ParseDuration(seconds + "s")
	return s, err
}

// The kinds of arguments.
const (
	aNode    = 'N' // something happens to this node
	aPeer    = 'P' // another node, which has a part in it
	aTarget  = 'T' // where a service is to go
	aCaller  = 'A' // where an operation is called
	aService = 'S'
	aChange  = 'C' // one of badChanges
	aRank    = 'R' // which of the nodes that the judge names, counted round and round
	aCrash   = 'H' // how that node is lost
	anOutage = 'O' // one of outages
	aLength  = 'L' // one of lengths
	aMoment  = 'M' // so many snapshots ago
	aFile    = 'F' // a path, or a rank for pickFile
	aDamage  = 'D' // one of damages
	aSequel  = 'E' // what happens to the node after the damage
	aPlace   = 'G' // where a copy boots
	aBarrier = 'B' // one of barriers
	aStarter = 'W' // one of starters
	aTable   = 'K' // one of tables
)

func choices(kind byte, cluster shape) []string {
	if cluster.database {
		return databaseChoices(kind, cluster)
	}
	switch kind {
	case aService:
		return cluster.services()
	case aChange:
		return badChanges
	case aLength:
		return lengths
	case aRank:
		return names("", cluster.count)
	case aMoment:
		return []string{"0", "1", "2", "3", "5", "8", "13", "21", "34", "55"}
	case aFile:
		return names("", 120)
	case aDamage:
		return damages
	case aSequel:
		return []string{"reboot", "restart"}
	case aPlace:
		return []string{"other-guest", "other-zvm"}
	case aBarrier:
		return slices.Sorted(maps.Keys(barriers))
	case aCrash:
		return []string{"logoff", "hang"}
	}
	return cluster.nodes()
}

func databaseChoices(kind byte, cluster shape) []string {
	switch kind {
	case aService:
		return []string{database}
	case anOutage:
		return outages
	case aStarter:
		return starters
	case aTable:
		return tables
	}
	return roles[:cluster.count]
}

// A planner draws rounds.
type planner struct {
	shape shape
	// keep is a node to which nothing happens, or empty.
	keep string
	// bag has each action as often as its weight says.
	bag []*action
	// operations are those of operationActions that are drawn.
	operations []*action
	oracle     bool
}

// How often a round has a second action, how often the oracle is asked where that is fair, and how often the advice
// is followed in the other rounds that stall the ring, in percent.
const secondAction, askOracle, heedAdvice = 65, 40, 30

// operationEvery says that every fifth round is one of operations.
const operationEvery = 5

// newPlanner takes the actions of only, or else all but the optional ones, and those of with.
func newPlanner(cluster shape, o options) (planner, error) {
	p := planner{shape: cluster, keep: o.keep, oracle: o.oracle && !cluster.database}
	for _, name := range slices.Concat(o.only, o.with) {
		if find(name) == nil {
			return p, fmt.Errorf("there is no action %s; nemesis -h lists them", name)
		}
	}
	for _, a := range actions {
		chosen := slices.Contains(o.only, a.name) || slices.Contains(o.with, a.name) ||
			o.only == nil && !a.is(optional)
		// Of two nodes, a link has the one that is kept at one end. And it may lose any fence race.
		hitsAll := a.name == "link" && cluster.count == 2 || a.is(severs|calls) || a.name == "no-dns"
		if !chosen || !a.suits(cluster) || o.keep != "" && hitsAll {
			continue
		}
		if a.is(calls) {
			p.operations = append(p.operations, a)
		} else {
			p.bag = append(p.bag, slices.Repeat([]*action{a}, a.weight)...)
		}
	}
	if len(p.bag)+len(p.operations) == 0 {
		return p, fmt.Errorf("none of these actions can be drawn for the cluster %s", cluster)
	}
	return p, nil
}

// plan draws a round. The same seed and number always give the same one.
func (p planner) plan(seed, number int) plan {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(number)))
	if len(p.bag) == 0 || len(p.operations) > 0 && number%operationEvery == 0 {
		return p.operationRound(random)
	}
	if p.bag[0].is(identity) {
		return p.identityRound(random)
	}
	draw := func() step { return p.step(p.bag[random.IntN(len(p.bag))], random) }
	steps := []step{draw()}
	if second := draw(); random.IntN(100) < secondAction && !senseless(steps[0], second) &&
		!senseless(second, steps[0]) {
		steps[0].pause = time.Duration(random.IntN(20)) * 100 * time.Millisecond
		steps = append(steps, second)
	}
	steps[len(steps)-1].pause = time.Duration(random.IntN(9)) * time.Second
	round := plan{shape: p.shape, steps: steps}
	if p.shape.database { // the faults are to follow each other quickly
		steps[len(steps)-1].pause /= 2
	}
	if lose := p.step(find("lose"), random); random.IntN(100) < askOracle && p.oracle && !round.has(hidden) {
		// The oracle is asked early, and for as long as the faults would have lasted.
		lose.pause, steps[len(steps)-1].pause = steps[len(steps)-1].pause, 0
		round.steps = append(round.steps, lose)
	} else if random.IntN(100) < heedAdvice && p.oracle && round.has(stalls) && !round.has(gray|harmless) {
		round.steps = append(round.steps, step{action: find("advice")})
	}
	return round
}

func (p planner) step(a *action, random *rand.Rand) step {
	s := step{action: a, args: make([]string, len(a.takes))}
	for i, kind := range []byte(a.takes) {
		all := slices.DeleteFunc(slices.Clone(choices(kind, p.shape)), func(x string) bool {
			return kind == aPeer && x == s.node() || x == p.keep && (kind == aNode || a.name == "link")
		})
		if kind == aNode && p.shape.database { // it has the most to lose
			all = append(all, roles[0])
		}
		s.args[i] = all[random.IntN(len(all))]
	}
	return s
}

// senseless says whether two steps could not be judged together.
func senseless(a, b step) bool {
	if change := a.arg(aChange); change == "member" || change == "address" {
		// it is right to remove a node that has gone, and it does not come back
		return b.node() != "" || b.name == "bad-stop"
	}
	if a.is(hidesData) && (b.arg(anOutage) != "" || b.arg(aStarter) != "") {
		return true // together they can remove every trace of a commit
	}
	if strings.HasPrefix(a.name, "old-") && b.name == "blackout-no-primary" {
		return true // only the primary may know that they are old (ADR 170)
	}
	if a.is(spoils) && b.is(spoils) && a.service() == b.service() {
		return true // an application obeys one order at a time
	}
	// The operator could not take b back without its service.
	return a.name == "remove-service" && b.is(lasts) && a.service() == b.service()
}

// checksum makes a choice that is the same whenever the round is played.
func (p plan) checksum() int { return int(crc32.ChecksumIEEE([]byte(p.String())) >> 1) }

func (p plan) has(t trait) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.is(t) })
}

// named lists the arguments of these kinds.
func (p plan) named(kinds ...byte) (all []string) {
	for _, s := range p.steps {
		for _, kind := range kinds {
			if arg := s.arg(kind); arg != "" {
				all = append(all, arg)
			}
		}
	}
	return all
}

// touched says whether something happens to a node, or it has a part in that.
func (p plan) touched(node string) bool { return slices.Contains(p.named(aNode, aPeer), node) }

// bystanders are the services that must not be interrupted: those that a single action has nothing to do with, on
// nodes that must keep their power.
func (p plan) bystanders(doomed func(node string) bool) (all []string) {
	if len(p.steps) > 1 || p.steps[0].name == "switch" || p.has(calls) {
		return nil
	}
	for i, s := range p.shape.services() {
		if s != p.steps[0].service() && !p.touched(p.owners[i]) && !doomed(p.owners[i]) {
			all = append(all, s)
		}
	}
	return all
}
