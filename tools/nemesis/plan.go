// This file draws the plans of rounds at random, and converts them to and from the lines of the log, so that a round
// can be played again. A plan is a list of steps, and a step is an action (a fault or a command) with its arguments. A
// "bag" is a list to draw from, which has each action as often as its weight says.
//
// Each action has traits, which are bits such as calls or stalls. a.is and plan.has report whether any of the given
// bits is set. An action's field takes has one letter for each argument, from the kinds aNode, aPeer and so on. A
// cluster with two sites plays "stories", which are patterns of whole rounds, instead of single actions. With the
// option oracle, a round also tests what "haobox status" has promised about the loss of a node.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A shape is a kind of cluster. Its name is the number of nodes, with these additions:
//   - "2q" has a quorum disk.
//   - "2+1" has two nodes in one site and one in another. That implies a quorum disk.
//   - "3d" has a database with the layout of Debian's packages, "3r" one with RHEL's, and "3m" one with min_copies=2.
type shape struct {
	count                            int
	qdisk, database, rhel, twoCopies bool
	// inA is the number of nodes in site A, or 0 without sites.
	inA int
}

var shapeName = regexp.MustCompile(`^([1-8])(?:\+([1-8])|(q))?([drm]?)$`)

func parseShape(text string) (s shape, err error) {
	if m := shapeName.FindStringSubmatch(text); m != nil {
		nodes, secondSite, disk, db := m[1], m[2], m[3], m[4]
		s = shape{qdisk: secondSite != "" || disk != "", database: db != "", rhel: db == "r", twoCopies: db == "m"}
		s.count, _ = strconv.Atoi(nodes) // The pattern matches only digits.
		inB, _ := strconv.Atoi(secondSite)
		if inB > 0 {
			s.inA, s.count = s.count, s.count+inB
		}
	}
	if s.count < 2 || s.count > 8 { // the lab has nine services, and one is kept for add-service
		return s, fmt.Errorf("%q is not a cluster: write 2 to 8, with a q for a quorum disk, or 2+1 for sites", text)
	}
	hasRoles := s.database && !s.hasSites()
	if hasRoles && s.count > len(roles) {
		return s, fmt.Errorf("%q is not a cluster: one with a database has two or three nodes", text)
	}
	return s, nil
}

func (s shape) String() string {
	text := fmt.Sprint(s.count)
	if s.hasSites() {
		text = fmt.Sprint(s.inA, "+", s.count-s.inA)
	} else if s.qdisk {
		text += "q"
	}
	switch {
	case s.rhel:
		text += "r"
	case s.twoCopies:
		text += "m"
	case s.database:
		text += "d"
	}
	return text
}

// token returns the token timeout in milliseconds: that of the variable TOKEN, or else a short one.
func (s shape) token() int {
	if given, err := strconv.Atoi(os.Getenv("TOKEN")); err == nil {
		return given
	}
	if s.qdisk {
		return 10000 // qdiskd refuses a shorter one.
	}
	return 4000
}

func (s shape) nodes() []string { return names("n", s.count) }

func (s shape) services() []string {
	switch {
	case s.database:
		return []string{database}
	case s.hasSites():
		return names("s", siteServices)
	}
	return names("s", s.count)
}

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
func (s step) service() string { return cmp.Or(s.arg(aService), s.arg(aDiskService)) }

// A plan is a round. Its line has all that is needed to play it again: "3 on n1,n1,n3: logoff n1 +0.7 move s2 n3 +4".
type plan struct {
	shape shape
	// hardened says that the lab's machines are hardened. The line then begins with "3 hardened".
	hardened bool
	// owners are the nodes of s1, s2, ... when the round begins. Without them the services stay where they are.
	owners []string
	steps  []step
}

func (p plan) String() string {
	line := p.shape.String()
	if p.hardened {
		line += " hardened"
	}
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
	headOfLine = regexp.MustCompile(`^([\w+]+)( hardened)?(?: on (\S+))?: (.*)$`)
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
		p.hardened, rest = m[2] != "", m[4]
		if m[3] != "" {
			p.owners = strings.Split(m[3], ",")
		}
	}
	stranger := func(n string) bool { return !slices.Contains(p.shape.nodes(), n) }
	placesAll := len(p.owners) == len(p.shape.services()) && !slices.ContainsFunc(p.owners, stranger)
	if p.owners != nil && !placesAll {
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
	s.action, s.args = find(words[0]), words[1:]
	if s.action == nil {
		return s, fmt.Errorf("there is no action %s; nemesis -h lists them", words[0])
	}
	if !s.canBeReplayedOn(cluster) {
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

// canBeReplayedOn reports whether a line may name the action for a cluster. That allows more than a planner draws.
func (a *action) canBeReplayedOn(cluster shape) bool {
	if cluster.hasSites() && a.inject == nil { // Only the action "lose" has no function.
		return false
	}
	if cluster.database || a.is(needsDatabase|needsSites|identity) {
		return a.suits(cluster)
	}
	return true
}

// The kinds of arguments.
const (
	aNode      = 'N' // something happens to this node
	aPeer      = 'P' // another node, which has a part in it
	aTarget    = 'T' // where a service is to go
	aCaller    = 'A' // where an operation is called
	aService   = 'S'
	aChange    = 'C' // one of badChanges
	aRank      = 'R' // an index into the nodes that status says can be lost; it wraps around
	aCrash     = 'H' // how that node is lost
	anOutage   = 'O' // one of outages
	aLength    = 'L' // one of lengths
	aMoment    = 'M' // so many snapshots ago
	aFile      = 'F' // a path, or a rank for pickFile
	aDamage    = 'D' // one of damages
	aSequel    = 'E' // what happens to the node after the damage
	aPlace     = 'G' // where a copy boots
	aBarrier   = 'B' // one of barriers
	aStarter   = 'W' // one of starters
	aTable     = 'K' // one of tables
	aDelay     = 'Y' // one of orderDelays
	aSite      = 'X'
	aPart      = 'I' // one of parts
	aCut       = 'U' // one of cuts
	aPathState = 'Z' // one of pathStates

	aDiskService = 'V' // a service with a file system
)

// fixedChoices has the arguments that are the same in every cluster.
var fixedChoices = map[byte][]string{
	aChange: badChanges, aLength: lengths, aFile: names("", 120), aDamage: damages,
	anOutage: outages, aStarter: starters, aTable: tables,
	aSite: siteNames, aPart: parts, aCut: cuts, aPathState: pathStates, aDelay: orderDelays,
	aMoment:  {"0", "1", "2", "3", "5", "8", "13", "21", "34", "55"},
	aSequel:  {"reboot", "restart"},
	aPlace:   {"other-guest", "other-zvm"},
	aBarrier: slices.Sorted(maps.Keys(barriers)),
	aCrash:   {"logoff", "hang"},

	aDiskService: {"s1"},
}

// choices returns the values that an argument of a kind can have. A cluster with a database names its nodes by their
// roles: primary, standby and spare. With sites, it has the first two besides the names of the nodes.
func choices(kind byte, cluster shape) []string {
	switch {
	case kind == aCrash && cluster.hasSites():
		return append([]string{"shutdown"}, fixedChoices[kind]...)
	case fixedChoices[kind] != nil:
		return fixedChoices[kind]
	case kind == aService:
		return cluster.services()
	case kind == aRank:
		return names("", cluster.count)
	case cluster.database && cluster.hasSites():
		return append(cluster.nodes(), roles[:2]...)
	case cluster.database:
		return roles[:cluster.count]
	}
	return cluster.nodes()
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
	// stories is the bag of a cluster with sites.
	stories []story
	oracle  bool
}

// These say how often something is drawn, in percent.
const (
	// secondAction is how often an ordinary round gets a second action.
	secondAction = 65
	// lastForFencing is how often a fault lasts until its node is fenced. It is for the rounds in which a node fails
	// and keeps its power.
	lastForFencing = 60
	// askOracle is how often the step "lose" is added. It is for the rounds whose faults "haobox status" can know of.
	askOracle = 60
	// heedAdvice is how often the step "advice" is added. It is for the other rounds that stall corosync's ring.
	heedAdvice = 30
)

// operationEvery says that every fifth round is one of operations.
const operationEvery = 5

// newPlanner takes the actions of only, or else all but the optional ones, and those of with.
func newPlanner(cluster shape, o options) (planner, error) {
	p := planner{shape: cluster, keep: o.keep, oracle: o.oracle}
	for _, name := range slices.Concat(o.only, o.with) {
		if find(name) == nil {
			return p, fmt.Errorf("there is no action %s; nemesis -h lists them", name)
		}
	}
	for _, a := range actions {
		byDefault := o.only == nil && !a.is(optional)
		byName := slices.Contains(o.only, a.name) || slices.Contains(o.with, a.name)
		chosen := byName || byDefault
		if !chosen || !a.suits(cluster) {
			continue
		}
		if o.keep != "" && a.mayHitAnyNode(cluster) {
			continue
		}
		if a.is(calls) {
			p.operations = append(p.operations, a)
		} else {
			p.bag = append(p.bag, slices.Repeat([]*action{a}, a.weight)...)
		}
	}
	if cluster.hasSites() {
		// Such a cluster plays only stories, which choose their own actions, so the bags are dropped.
		p = planner{shape: cluster, stories: storiesFor(cluster, o.only)}
	}
	if len(p.bag)+len(p.operations)+len(p.stories) == 0 {
		return p, fmt.Errorf("none of these actions can be drawn for the cluster %s", cluster)
	}
	return p, nil
}

// plan draws a round. The same seed and number always give the same one.
func (p planner) plan(seed, number int) plan {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(number)))
	if p.stories != nil {
		round, _ := p.stories[random.IntN(len(p.stories))].draw(p.shape, random) // storiesFor has tried it.
		return round
	}
	operationsDue := len(p.operations) > 0 && number%operationEvery == 0
	if len(p.bag) == 0 || operationsDue {
		return p.operationRound(random)
	}
	if p.bag[0].is(identity) { // The options never mix these actions with others.
		return p.identityRound(random)
	}
	// This is drawn in every round, also where it is not used. Skipping the draw would change the rounds of a seed.
	if round, ok := p.fencingRound(random); ok && number%fencingEvery == 0 {
		return round
	}
	return p.ordinaryRound(random)
}

// ordinaryRound draws one or two actions, and maybe a last step that tests "haobox status".
func (p planner) ordinaryRound(random *rand.Rand) plan {
	steps := []step{p.draw(p.bag, random)}
	second := p.draw(p.bag, random)
	compatible := !senseless(steps[0], second) && !senseless(second, steps[0])
	if random.IntN(100) < secondAction && compatible {
		steps[0].pause = shortPause(random)
		steps = append(steps, second)
	}
	steps[len(steps)-1].pause = time.Duration(random.IntN(9)) * time.Second
	round := plan{shape: p.shape, steps: steps}
	if p.shape.database { // the faults are to follow each other quickly
		steps[len(steps)-1].pause /= 2
	}
	if round.has(needsFencing) && random.IntN(100) < lastForFencing {
		steps[len(steps)-1].pause = p.fencingPause(random)
	}
	return p.withStatusTest(round, random)
}

// withStatusTest may add one of two steps to a round. "lose" crashes a node that "haobox status" says the cluster can
// lose. "advice" does what status advises after the loss of a node.
//
// The random numbers are drawn even where their result cannot matter. Skipping one would change the rounds of a seed.
func (p planner) withStatusTest(round plan, random *rand.Rand) plan {
	lose := p.step(find("lose"), random)
	statusCanKnow := p.oracle && !round.has(hidden|needsDatabase)
	if random.IntN(100) < askOracle && statusCanKnow {
		// The new step takes over the last pause, so status is asked early, and for as long as the faults would last.
		last := &round.steps[len(round.steps)-1]
		lose.pause, last.pause = last.pause, 0
		round.steps = append(round.steps, lose)
		return round
	}
	losesNode := round.has(stalls) && !round.has(gray|harmless)
	getsAdvice := p.oracle && losesNode && !p.shape.database
	if random.IntN(100) < heedAdvice && getsAdvice {
		round.steps = append(round.steps, step{action: find("advice")})
	}
	return round
}

// shortPause draws the time between the two actions of a round.
func shortPause(random *rand.Rand) time.Duration {
	return time.Duration(random.IntN(20)) * 100 * time.Millisecond
}

// draw takes an action from a bag, and gives it arguments.
func (p planner) draw(bag []*action, random *rand.Rand) step {
	return p.step(bag[random.IntN(len(bag))], random)
}

// step draws the arguments of an action. A peer differs from the step's node, and the node that is kept is never hit.
func (p planner) step(a *action, random *rand.Rand) step {
	s := step{action: a, args: make([]string, len(a.takes))}
	for i, kind := range []byte(a.takes) {
		all := slices.DeleteFunc(slices.Clone(choices(kind, p.shape)), func(x string) bool {
			if kind == aPeer && x == s.node() {
				return true
			}
			isHit := kind == aNode || a.name == "link" // A cut link hits the peer, too.
			return x == p.keep && isHit
		})
		if kind == aNode && p.shape.database { // The primary is drawn twice as often, since it has the most to lose.
			all = append(all, roles[0])
		}
		s.args[i] = all[random.IntN(len(all))]
	}
	return s
}

// senseless reports whether a round with both steps could not be judged. It is not symmetric, so call it both ways.
func senseless(a, b step) bool {
	if a.is(solitary) {
		return true
	}
	if change := a.arg(aChange); change == "member" || change == "address" {
		// it is right to remove a node that has gone, and it does not come back
		return b.node() != "" || b.name == "bad-stop" || b.name == "bad-unmount"
	}
	takesNodeDown := b.arg(anOutage) != "" || b.arg(aStarter) != ""
	if a.is(hidesData) && takesNodeDown {
		return true // together they can remove every trace of a commit
	}
	if strings.HasPrefix(a.name, "old-") && b.name == "blackout-no-primary" {
		return true // only the primary may know that they are old
	}
	bothSpoil := a.is(spoils) && b.is(spoils)
	if bothSpoil && a.service() == b.service() {
		return true // an application obeys one order at a time
	}
	// The operator could not take b back without its service.
	return a.name == "remove-service" && b.is(lasts) && a.service() == b.service()
}

// checksum returns a number for choices that must be the same whenever the round is played. The shift keeps it
// positive in a 32-bit int.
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
// nodes that must keep their power. p.owners must be filled in, as round.arrange does.
func (p plan) bystanders(doomed func(node string) bool) (all []string) {
	if len(p.steps) > 1 {
		return nil
	}
	if p.steps[0].name == "switch" || p.has(calls) {
		return nil
	}
	for i, s := range p.shape.services() {
		nodeSpared := !p.touched(p.owners[i]) && !doomed(p.owners[i])
		if s != p.steps[0].service() && nodeSpared {
			all = append(all, s)
		}
	}
	return all
}
