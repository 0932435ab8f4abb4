package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// These are the arbiters: a quorum disk or a quorum device, whose vote decides between the sites A and B. Site C is a
// third place, and lms gives the vote to the last node that is left.
const (
	diskOutside   = `<quorumd label="q" site="C"/>`
	diskUnplaced  = `<quorumd label="q"/>`
	diskInA       = `<quorumd label="q" site="A"/>`
	diskInB       = `<quorumd label="q" site="B"/>`
	deviceOutside = `<qdevice host="q" tls="off" site="C"/>`
	deviceForLast = `<qdevice host="q" tls="off" algorithm="lms"/>`
	deviceInB     = `<qdevice host="q" tls="off" site="B"/>`
	noArbiter     = ""
)

// The services of clusters with sites. The domain "inA" is restricted to site A.
const (
	oneService = `<service name="s1"><script name="s1" file="/s1"/></service>`
	// In rivalServices, s2 gives way to s1.
	rivalServices = oneService +
		`<service name="s2" require="!service:s1"><script name="s2" file="/s2"/></service>`
	chainedServices = oneService +
		`<service name="s2" require="service:s1"><script name="s2" file="/s2"/></service>
<service name="s3" depend="s2" prefer="site=B"><script name="s3" file="/s3"/></service>`
	largeServices = `<service name="s1" uses="memory=2"><script name="s1" file="/s1"/></service>
<service name="s2" uses="memory=1"><script name="s2" file="/s2"/></service>
<service name="s3" uses="memory=1" recovery="relocate"><script name="s3" file="/s3"/></service>`
	boundServices  = oneService + `<service name="s2" domain="inA"><script name="s2" file="/s2"/></service>`
	lonelyServices = oneService + `<service name="s2" exclusive="1"><script name="s2" file="/s2"/></service>`
	clonedServices = `<service name="web" copies="2"><script name="web" file="/web"/></service>
<service name="s1" require="service:web"><script name="s1" file="/s1"/></service>`
	databaseRole   = `<service name="db"><promote service="pg"><ip address="10.0.0.1"/></promote></service>`
	oneDatabase    = `<service name="pg" copies="all"><postgres name="pg" data="/pg"/></service>` + databaseRole
	usedDatabase   = oneDatabase + `<service name="s1" depend="db"><script name="s1" file="/s1"/></service>`
	strictDatabase = `<service name="pg" copies="all"><postgres name="pg" data="/pg" min_copies="2"/></service>` +
		databaseRole
)

// siteLayout describes a cluster in the sites A and B, each of which has a z/VM system of its own. All timeouts have
// their defaults.
type siteLayout struct {
	// sites has the site of each node, such as "ABA", and memory its capacity.
	sites  string
	memory []int
	// unnamed leaves the nodes' attribute "site" out, so that the z/VM systems stand for the sites.
	unnamed bool
	arbiter string
	// second is the device of each node's second fence method: "disk", "hmc" or "".
	second   string
	services string
}

// randomLayout returns a cluster of 1+1, 2+1 or 2+2 nodes. Half have a quorum disk at a third site, as the guide
// advises. A choice that is listed twice is drawn twice as often.
func randomLayout(r *rand.Rand) siteLayout {
	oneOf := func(all ...string) string { return all[r.IntN(len(all))] }
	sites := []byte(oneOf("AB", "AB", "AAB", "AABB"))
	r.Shuffle(len(sites), func(i, j int) { sites[i], sites[j] = sites[j], sites[i] })
	l := siteLayout{
		sites: string(sites), unnamed: r.IntN(8) == 0, second: oneOf("hmc", "hmc", ""),
		arbiter: oneOf(diskOutside, oneOf(diskUnplaced, diskInA, diskInB, deviceOutside, deviceForLast, deviceInB,
			noArbiter)),
		services: oneOf(oneService, oneService, rivalServices, chainedServices, largeServices, boundServices,
			lonelyServices, clonedServices, oneDatabase, oneDatabase, oneOf(usedDatabase, strictDatabase)),
	}
	if strings.HasPrefix(l.arbiter, "<quorumd") && r.IntN(10) > 0 {
		l.second = "disk"
	}
	for range sites {
		l.memory = append(l.memory, 2+r.IntN(3))
	}
	return l
}

// shape returns "2+1" and the like.
func (l siteLayout) shape() string {
	return fmt.Sprintf("%d+%d", strings.Count(l.sites, "A"), strings.Count(l.sites, "B"))
}

// clusterConf writes the cluster.conf.
func (l siteLayout) clusterConf() string {
	var nodes, inA strings.Builder
	for i, site := range l.sites {
		nodes.WriteString(l.node(i))
		if site == 'A' {
			fmt.Fprintf(&inA, `<failoverdomainnode name="n%d"/>`, i+1)
		}
	}
	quorum := l.arbiter
	if l.unnamed {
		quorum = strings.ToLower(quorum) // Such a site is named after the address of its z/VM: "a" or "b".
	}
	if quorum == noArbiter && len(l.sites) == 2 {
		quorum = `<cman two_node="1" expected_votes="1"/>`
	}
	return fmt.Sprintf(`<cluster name="sites" config_version="1">%s<clusternodes>
%s</clusternodes><fencedevices>
<fencedevice name="A" agent="fence_zvmip" ipaddr="a"/><fencedevice name="B" agent="fence_zvmip" ipaddr="b"/>
<fencedevice name="disk" agent="fence_qdisk"/><fencedevice name="hmc" agent="fence_ibmz_host"/></fencedevices>
<rm><failoverdomains><failoverdomain name="inA" restricted="1">%s</failoverdomain></failoverdomains>
%s</rm></cluster>`, quorum, &nodes, &inA, l.services)
}

// node writes the element of the node with an index.
func (l siteLayout) node(i int) string {
	attribute, second := "", ""
	if !l.unnamed {
		attribute = fmt.Sprintf(`<attribute name="site" value="%c"/>`, l.sites[i])
	}
	if l.second != "" {
		second = fmt.Sprintf(`<method name="second"><device name=%q/></method>`, l.second)
	}
	return fmt.Sprintf(`<clusternode name="n%[1]d" nodeid="%[1]d" capacity="memory=%[2]d">%[3]s<fence>`+
		`<method name="zvm"><device name="%[4]c" port="N%[1]d"/></method>%[5]s</fence></clusternode>`+"\n",
		i+1, l.memory[i], attribute, l.sites[i], second)
}
