package confchange

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// file makes a configuration. A node is "NAME ID", and what follows is put into its element.
func file(t *testing.T, version int, body, nodes string) *config.Config {
	t.Helper()
	text := fmt.Sprintf(`<cluster name="c" config_version="%d">%s<clusternodes>`, version, body)
	for n := range strings.SplitSeq(nodes, ",") {
		w := append(strings.SplitN(n, " ", 3), "")
		attrs, inside, _ := strings.Cut(w[2], ">")
		text += fmt.Sprintf(`<clusternode name=%q nodeid=%q %s>%s</clusternode>`, w[0], w[1], attrs, inside)
	}
	doc, err := config.Parse("cluster.conf", []byte(text+"</clusternodes></cluster>"))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// worst returns the highest class of a plan.
func worst(p Plan) Class {
	for _, class := range []Class{Refused, Steps, Live} {
		if slices.ContainsFunc(p.Differences, func(d Difference) bool { return d.Class == class }) {
			return class
		}
	}
	return ""
}

func TestCompare(t *testing.T) {
	t.Parallel()
	const (
		two, three, four = "a 1,b 2", "a 1,b 2,c 3", "a 1,b 2,c 3,d 4"
		pair             = `<cman two_node="1" expected_votes="1"/>`
		ringed           = `a 1 ><altname name="a2"/>,b 2 ><altname name="b2"/>`
	)
	disk := func(expected int, rest string) string {
		return fmt.Sprintf(`<cman expected_votes="%d"/><quorumd label="q" %s</quorumd>`, expected, rest)
	}
	plain := disk(3, ">")
	members := func(ids ...int) func(*Cluster) { return func(c *Cluster) { c.Members = ids } }
	moves := func(id, ring int, ids ...int) func(*Cluster) {
		return func(c *Cluster) { c.Members, c.Moves = ids, []Move{{id, ring, "10.0.0.3", "10.0.0.33"}} }
	}
	minority := func(c *Cluster) { c.Members, c.Quorate = []int{1}, false }
	for _, tc := range []struct {
		name           string
		body, nodes    string
		toBody, toNode string
		live           func(*Cluster)
		class          Class
		says           string
	}{
		{"a service", "", three, `<rm><service name="s"/></rm>`, three, nil, Live, "service s is added"},
		{"a node is down", "", three, "", three, members(1, 2), Live,
			"node c is not a member: it will fetch version 2"},
		{"the last fence method", "", `a 1 ><fence><method name="m"/></fence>`, "", "a 1", nil, Live,
			"loses its last fence method"},
		{"the token", "", three, `<totem token="5000"/>`, three, nil, Live, "token of <totem>"},
		{"the transport", "", three, `<cman transport="udpu"/>`, three, nil, Live, "has no effect"},
		{"netmtu", "", three, `<totem netmtu="1400"/>`, three, nil, Refused, "stop the cluster on all nodes"},
		{"the port", "", three, `<cman port="5415"/>`, three, nil, Refused, "from 5405 to 5415"},
		{"the default port is written out", "", three, `<cman port="5405"/>`, three, nil, Live, ""},
		{"dlm, unused", "", three, `<dlm protocol="sctp"/>`, three, nil, Live, "<dlm>"},
		{"dlm, in use", "", three, `<dlm protocol="sctp"/>`, three, func(c *Cluster) { c.DLM = true }, Refused,
			"stop dlm.service"},
		{"the same key elsewhere", "", three, `<cman keyfile="/k"/>`, three, nil, Live, "key in use stays"},
		{"no encryption", "", three, `<totem secauth="off"/>`, three, func(c *Cluster) { c.KeyChanges = true },
			Refused, "haobox security key"},
		{"corosync has other ids", "", three, "", three,
			func(c *Cluster) { c.Corosync = []corosyncconf.Difference{{Text: "swapped", Grave: true}} },
			Refused, "swapped"},

		{"a member is removed", "", three, pair, two, nil, Refused, "c is removed, but it is a member"},
		{"a member is renamed", "", three, "", "a 1,b 2,x 3", nil, Refused,
			`c is renamed to x, but it is a member: stop the cluster on c first; see "Change the address`},
		{"a member gets an id", "", three, "", "a 1,b 2,c 4", nil, Refused, "gets the id 4, but it is a member"},
		{"a stopped node is removed", "", three, pair, two, members(1, 2), Live, "c is removed"},
		{"one of four is removed", "", four, "", three, members(1, 2, 3), Live, "3 of 3 votes"},
		{"a stopped node is renamed", "", three, "", "a 1,b 2,x 3", members(1, 2), Live, "c is renamed to x"},
		{"a stopped node gets an id", "", three, "", "a 1,b 2,c 4", members(1, 2), Refused, inTwoChanges},
		{"a victim is renamed", "", three, "", "a 1,b 2,x 3",
			func(c *Cluster) { c.Members, c.Unfenced = []int{1, 2}, []int{3} }, Refused, "other options"},
		{"a minority renames a node", "", three, "", "a 1,b 2,x 3", minority, Refused, "may be running in a part"},
		{"a stopped node gets an address", "", three, "", three, moves(3, 0, 1, 2), Steps,
			"daemons detach the old addresses reload corosync write corosync.conf reload corosync wait for the new"},
		{"a member gets an address", "", three, "", three, moves(3, 0, 1, 2, 3), Refused,
			"c gets the address 10.0.0.33 instead of 10.0.0.3, but it is a member"},
		{"one daemon gets an address", "", three, "", `a 1,b 2,c 3 address="10.0.0.33"`,
			func(c *Cluster) { c.Members, c.Alone = []int{1, 2}, true }, Refused, "by itself"},
		{"a victim is removed", "", three, pair, two, func(c *Cluster) {
			c.Members, c.Unfenced = []int{1, 2}, []int{3}
		},
			Refused, "other options"},
		{"a minority removes the others", "", three, "", "a 1", minority, Refused, "may be running in a part"},
		{"a minority raises its votes", "", three, "", `a 1 votes="5",b 2,c 3`, minority, Refused,
			"would give quorum"},
		{"a minority changes a service", "", three, `<rm><service name="s"/></rm>`, three, minority, Live, ""},
		{"a part that was cut off changes a service", "", three, `<rm><service name="s"/></rm>`, three,
			func(c *Cluster) { minority(c); c.CutOff = true }, Refused, "has lost quorum"},
		{"a third node", pair, two, "", three, nil, Live, "can no longer survive the loss of a node"},
		{"two more nodes", pair, two, "", four, nil, Refused, "2 of 4 votes, and quorum would be 3"},
		{"expected_votes stays behind", `<cman expected_votes="3"/>`, three, `<cman expected_votes="3"/>`, four,
			nil, Refused, "<cman> to 4"},
		{"it was too low before", `<cman expected_votes="1"/>`, three, `<cman expected_votes="1"/>`, three,
			nil, Live, ""},
		{"two_node ends with one member", pair, two, "", two, members(1), Refused, "1 of 2 votes"},
		{"one more vote", "", three, "", `a 1 votes="2",b 2,c 3`, nil, Live, "4 of 4 votes"},
		{"many more votes", "", two, "", `a 1 votes="9",b 2 votes="9"`, nil, Refused, "for a moment"},
		{"quorum by cman_tool expected", "", three, "", three, members(1), Refused, "1 of 3 votes"},
		{"which a daemon's reload keeps", "", three, "", three,
			func(c *Cluster) { c.Members, c.Alone = []int{1}, true }, Live, ""},

		{"a ring is added", pair, two, pair, ringed, nil, Live, "ring 1 (altname) is added"},
		{"a ring is removed", pair, ringed, pair, two, nil, Live, "ring 1 (altname) is removed"},
		{"a ring that is down is removed", pair, ringed, pair, two,
			func(c *Cluster) { c.Links = map[int][]int{2: {0}} }, Live, "is removed"},
		{"the only ring that works is removed", pair, ringed, pair, two,
			func(c *Cluster) { c.Links = map[int][]int{2: {1}} }, Refused, "no remaining link to b works"},
		{"a ring moves", pair, ringed, pair, ringed, moves(2, 1, 1), Steps, "on ring 1"},
		{"a ring gets a port", pair, ringed, pair, strings.Replace(ringed, `"a2"`, `"a2" port="99"`, 1), nil,
			Refused, "a different port"},
		{"rrp_mode", pair, ringed, pair + `<totem rrp_mode="active"/>`, ringed, nil, Refused, "rrp_mode"},

		{"a disk is added", pair, two, plain, two, nil,
			Steps, "[start qdiskd wait for the quorum disk write corosync.conf reload corosync hand"},
		{"by one daemon", pair, two, plain, two, func(c *Cluster) { c.Alone = true }, Refused, "by itself"},
		{"without systemd", pair, two, plain, two, func(c *Cluster) { c.Systemd = false }, Refused,
			"systemd is not running"},
		{"with too short a token", pair, two, plain + `<totem token="3000"/>`, two,
			func(c *Cluster) { c.DiskFault = errors.New("too short") }, Refused, "qdiskd would not start: too short"},
		{"without expected_votes", "", three, `<quorumd label="q"/>`, three, nil, Refused, "<cman> to 5"},
		{"a disk is removed", plain, two, pair, two, nil, Steps, "qdiskd stops"},
		{"while it holds the quorum", disk(5, ">"), three, "", three, members(1), Refused, "1 of 3 votes"},
		{"another disk", plain, two, strings.Replace(plain, `"q"`, `"r"`, 1), two, nil, Refused, "another one"},
		{"the token moves its timing", plain, two, plain + `<totem token="30000"/>`, two, nil, Refused,
			"tko=4 tko_up=2"},
		{"unless that is written out", plain, two, disk(3, `tko="4">`) + `<totem token="30000"/>`, two, nil, Live, ""},
		{"a heuristic", plain, two, disk(3, `><heuristic program="true"/>`), two, nil, Steps, "restart qdiskd]"},
		{"for the last member", plain, two, disk(3, `watchdog="/w">`), two, members(1), Refused,
			"no quorum without it"},
		{"a third node with a watchdog", disk(3, `watchdog="/w">`), two, disk(5, `watchdog="/w">`), three, nil, Live,
			"at its next restart"},
		{"and with another one", disk(3, `watchdog="/w">`), two, disk(5, `watchdog="/x">`), three, nil, Refused,
			"no quorum without it"},
		{"a third node ends master-wins", plain, two, disk(5, ">"), three, nil, Live, "4 of 5 votes"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			old := file(t, 1, tc.body, tc.nodes)
			live := Cluster{Quorate: true, Needed: old.Quorum(0), DiskAlive: old.Quorumd != nil, Systemd: true}
			for _, n := range old.Nodes {
				live.Members = append(live.Members, n.ID)
			}
			if tc.live != nil {
				tc.live(&live)
			}
			p := Compare(old, file(t, 2, tc.toBody, tc.toNode), live)
			if text := fmt.Sprint(p); worst(p) != tc.class || !strings.Contains(text, tc.says) ||
				(p.Err() != nil) != (tc.class == Refused) {
				t.Errorf("%s: %s; want %s and %q", worst(p), text, tc.class, tc.says)
			}
		})
	}
}

func TestCompare_Versions(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		version int
		body    string
		want    Class
	}{{2, "<!-- a comment -->", ""}, {2, "<rm/>", Refused}, {1, "", Refused}, {3, "", Live}} {
		if got := worst(
			Compare(file(t, 2, "", "a 1"), file(t, tc.version, tc.body, "a 1"), Cluster{})); got != tc.want {
			t.Errorf("version %d with %q: %q, want %q", tc.version, tc.body, got, tc.want)
		}
	}
}

func TestCheckMoves(t *testing.T) {
	t.Parallel()
	at := func(address string, steps ...Step) Plan {
		return Plan{Steps: steps, Absent: []string{"c at " + address}}
	}
	for want, other := range map[string]Plan{
		"<nil>":                 at("10.0.0.33", Write), // It has started since the name service changed.
		"b has c at 10.0.0.3; ": at("10.0.0.3", Write),
		"the members disagree":  {Steps: []Step{Write}},
	} {
		err := CheckMoves([]string{"a", "b", "c"}, []Plan{at("10.0.0.33", Detach), other, {}})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if CheckLeader("a", at("10.0.0.33", Write), at("10.0.0.33", Detach)) == nil {
		t.Error("a member accepts a leader that does not detach the node")
	}
}

// TestGrammar fails when the grammar has an attribute without a class, or a rule names one that it lacks.
func TestGrammar(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../cluster.rng")
	if err != nil {
		t.Fatal(err)
	}
	rng, err := xmldoc.Parse("cluster.rng", text)
	if err != nil {
		t.Fatal(err)
	}
	defines, unused := map[string]*xmldoc.Element{}, map[string]bool{}
	for _, d := range rng.Root.ChildrenNamed("define") {
		defines[d.Get("name")] = d
	}
	for _, r := range rules {
		for attr := range strings.FieldsSeq(r.attrs) {
			unused[r.path+" "+attr] = true
		}
	}
	covered := func(key string) bool {
		_, has := unused[key]
		if has {
			unused[key] = false
		}
		return has
	}
	var visit func(at string, e *xmldoc.Element)
	visit = func(at string, e *xmldoc.Element) {
		for _, c := range e.Elements() {
			switch name := c.Get("name"); c.Name {
			case "ref":
				visit(at, defines[name])
			case "element":
				if below := path.Join(at, name); !covered(below + " " + all) {
					visit(below, c)
				}
			case "attribute":
				if !covered(at + " " + name) {
					t.Errorf("%q of <%s> has no class: add it to rules", name, at)
				}
			default:
				visit(at, c)
			}
		}
	}
	visit("", defines["cluster"].Child("element"))
	for key, is := range unused {
		if is {
			t.Errorf("the grammar has no %q", key)
		}
	}
}

func TestCheckReload(t *testing.T) {
	t.Parallel()
	const disk = `<cman expected_votes="3"/><quorumd label="q"/>`
	three, one, withDisk := file(t, 1, "", "a 1,b 2,c 3"), file(t, 2, "", "a 1"), file(t, 1, disk, "a 1,b 2")
	alone := Cluster{Members: []int{1}, Quorate: true}
	helped := Cluster{Members: []int{1}, Quorate: true, DiskAlive: true}
	for name, tc := range map[string]struct {
		old, next *config.Config
		live      Cluster
		refused   bool
	}{
		"a majority":                 {three, three, Cluster{Members: []int{1, 2}, Quorate: true}, false},
		"votes lowered by hand":      {three, three, alone, true},
		"the lost nodes are removed": {three, one, alone, false},
		"no quorum to lose":          {three, three, Cluster{Members: []int{1}}, false},
		"the quorum disk votes":      {withDisk, withDisk, helped, false},
		"the quorum disk is lost":    {withDisk, withDisk, alone, true},
	} {
		if err := CheckReload(tc.old, tc.next, nil, tc.live); (err != nil) != tc.refused {
			t.Errorf("%s: %v, want a refusal: %v", name, err, tc.refused)
		}
	}
}
