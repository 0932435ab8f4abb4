package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// A story is the pattern of a round, which is one series of faults, in a cluster with two sites. weight says how often
// it is drawn, compared with the others. The pattern is a list of steps, each an action with its arguments and "+N",
// the pause in seconds after it. A pause of 15 s or more before a loss lets the cluster learn of the fault.
//
// Braces hold alternatives. $HOME is the site of the first service and $AWAY the other one; $X is either site and $Y
// the other one; $x and $y are nodes of these. $1 to $4 are the parts of a site (link, smapi, path and nodes) in any
// order.
type story struct {
	weight  int
	pattern string
}

const (
	// outcome checks, while the faults last, that the cluster has done what "haobox status" had promised.
	outcome = " +0 outcome +0"
	// anyLoss is what may follow a fault that status has to take into account.
	anyLoss = " {lose-site $X|lose-site $Y|cut-link all}" + outcome
	// gap is a pause of random length, and flap a short loss of the link between the sites.
	gap  = " +{1|1|2|3|5|8|13|25|60} "
	flap = "cut-link all +{2|5|9|13} heal +{1|4} "
)

var stories = []story{
	// A site.
	{4, "{lose-site $HOME|lose-site $X|lose-zvm $X}" + outcome},
	{6, "lose-part $X $1" + gap + "lose-part $X $2" + gap + "lose-part $X $3" + gap + "lose-part $X $4" + outcome},
	{2, "freeze-site $X" + outcome},
	{1, "freeze-site $X +{4|9|13|22} heal +0"},
	{2, "lose-master {logoff|hang|shutdown}" + outcome},
	// The link.
	{5, "cut-link {all|from-A|from-B|corosync}" + outcome},
	{1, flap + flap + flap},
	{2, "cut-link all +{13|18|24|30} heal +0"},
	// The third place, which has the quorum disk, and each site's path to it.
	{2, "path $X {fail|hang|late} +{3|8|20|60} path $X ok +8"},
	{2, "path $X {fail|hang|late} +{0|5} path $Y {fail|hang} +{3|8|20|60} path $X ok +{0|5} path $Y ok +8"},
	{3, "path $X {fail|hang|late} +15" + anyLoss},
	{1, "path $X late +15 cut-link all +{5|15|25} path $X ok" + outcome},
	{2, "{blank-disk|old-disk} +15" + anyLoss},
	// Faults after the loss of a site.
	{3, "lose-site $X" + outcome + " boot-site $X +20 outcome +0 lose-master {logoff|hang|shutdown}" + outcome},
	{1, "lose-site $HOME" + outcome + " lose-site $AWAY +0 boot-site $HOME +30"},
	{2, "lose-site $X +{5|15|25} {reset|restart-qdiskd} $y +30"},
	// The data.
	{3, "cut-replication +{1|4|7|10|15|30} lose-site $HOME" + outcome},
	{1, "cut-replication +{10|30}"},
	{1, "{damaged-record|lost-record} standby restart +15 lose-site $HOME" + outcome},
	{1, "lose-site $HOME +0 lost-archive" + outcome},
	// Actions that fail.
	{2, "lose-site $HOME +0 {no-promotion|damaged-wal standby}" + outcome},
	{1, "lose-site $HOME +0 read-only-disk" + outcome},
	{2, "hang-stops +0 cut-link all" + outcome},
	{1, "path $HOME fail +15 cut-link all +0 stall-postgres primary" + outcome},
	{2, "gather $X +0 {no-capacity $Y +15|no-subnet $Y +40} lose-site $X" + outcome},
	{1, "crash s1 +6 crash s1 +6 crash s1 +6" + anyLoss},
	{2, "{no-pledge|no-watchdog} $x +15" + anyLoss},
	{1, "cut-link all +0 outcome +10 start-alone" + outcome},
}

var alternatives = regexp.MustCompile(`\{[^}]*\}`)

// draw makes a round of a story. It fails if one of its actions does not suit the cluster.
func (s story) draw(cluster shape, random *rand.Rand) (plan, error) {
	pick := func(all []string) string { return all[random.IntN(len(all))] }
	var owners []string
	for range cluster.services() {
		owners = append(owners, pick(cluster.nodes()))
	}
	home, x := cluster.siteOf(owners[0]), pick(siteNames)
	replacements := []string{"$HOME", home, "$AWAY", otherSite(home), "$X", x, "$Y", otherSite(x),
		"$x", pick(cluster.nodesOf(x)), "$y", pick(cluster.nodesOf(otherSite(x)))}
	for i, k := range random.Perm(len(parts)) {
		replacements = append(replacements, fmt.Sprint("$", i+1), parts[k])
	}
	line := alternatives.ReplaceAllStringFunc(s.pattern, func(all string) string {
		return pick(strings.Split(strings.Trim(all, "{}"), "|"))
	})
	p, err := parsePlan(strings.NewReplacer(replacements...).Replace(line), cluster)
	p.owners = owners
	return p, err
}

// storiesFor returns the stories that suit a cluster, each as often as its weight says. Unless only is nil, a story
// must have one of the actions that it names.
func storiesFor(cluster shape, only []string) (bag []story) {
	for _, s := range stories {
		words := strings.FieldsFunc(s.pattern, func(c rune) bool { return strings.ContainsRune(" {|}", c) })
		_, err := s.draw(cluster, rand.New(rand.NewPCG(0, 0))) // One trial shows whether the story suits.
		isWanted := func(word string) bool { return slices.Contains(only, word) }
		chosen := only == nil || slices.ContainsFunc(words, isWanted)
		if err == nil && chosen {
			bag = append(bag, slices.Repeat([]story{s}, s.weight)...)
		}
	}
	return bag
}
