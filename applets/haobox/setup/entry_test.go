package setup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func entry(t *testing.T, number int, guest, options string) Entry {
	t.Helper()
	args, err := config.ParseArgs(strings.Fields(options))
	if err != nil {
		t.Fatal(err)
	}
	return Entry{Name: fmt.Sprint("n", number), Address: fmt.Sprint("10.0.0.", number), Guest: guest, FenceArgs: args}
}

func first(t *testing.T, agent, guest, options string) *xmldoc.Document {
	t.Helper()
	doc, _, err := firstConf("web", agent, entry(t, 1, guest, options))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// TestAddNode shows what the agent of a second node gets, and that Withdraw leaves nothing of that node.
func TestAddNode(t *testing.T) {
	t.Parallel()
	const zvm, ipmi = "ip=vm username=HAO password=hush", "ipaddr=bmc1 login=a passwd=hush"
	for _, tt := range []struct {
		name, agent, firstGuest, firstOptions, guest, options string
		want                                                  string
		passwords                                             Passwords
	}{
		{"z/VM", "fence_zvmip", "n1", zvm, "n2", "",
			"port=N2 nodename=n2 agent=fence_zvmip ip=vm username=HAO password=secret:fence", nil},
		{"another z/VM", "fence_zvmip", "n1", zvm, "n1", "ipaddr=vm2",
			"port=N1 nodename=n2 agent=fence_zvmip ip=vm2 username=HAO password=secret:fence", nil},
		{"a further option", "fence_virsh", "Web1", "ip=kvm", "Web2", "power_wait=3",
			"port=Web2 power_wait=3 nodename=n2 agent=fence_virsh ip=kvm", nil},
		{"a device for each node", "fence_ipmilan", "", ipmi, "n2", "ip=bmc2 password=other",
			"nodename=n2 agent=fence_ipmilan ipaddr=bmc2 login=a passwd=secret:fence-n2",
			Passwords{"fence-n2": "other"}},
		{"by the node's name, with unfencing", "fence_scsi", "", "devices=/dev/sda", "n2", "",
			"nodename=n2 agent=fence_scsi devices=/dev/sda, and unfencing", nil},
		{"the other's guest", "fence_zvmip", "n1", zvm, "n1", "",
			"guest N1 is node n1: give the guest of this machine with --guest", nil},
		{"the other's device", "fence_ipmilan", "", ipmi, "n2", "",
			"the fence device fence would switch node n1 off: give this machine's own options, such as ip=ADDRESS",
			nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			before := first(t, tt.agent, tt.firstGuest, tt.firstOptions)
			doc, e := before.Clone(), entry(t, 2, tt.guest, tt.options)
			passwords, err := AddNode(doc, e, "n1")
			if err != nil {
				if err.Error() != tt.want {
					t.Errorf("got the error %q, want %q", err, tt.want)
				}
				return
			}
			conf := config.Decode(doc)
			node := conf.Node("n2")
			d := node.Devices()[0]
			got := strings.Join(strings.Fields(string(config.FenceArgs(d, *conf.FenceDevice(d.Name), "n2"))), " ")
			if len(node.Unfence) > 0 {
				got += ", and unfencing"
			}
			if got != tt.want || fmt.Sprint(passwords) != fmt.Sprint(tt.passwords) {
				t.Errorf("got %q with %v, want %q with %v", got, passwords, tt.want, tt.passwords)
			}
			if !conf.Cman.TwoNode || node.ID != 2 || !config.Validate(doc, config.Options{}).Valid() {
				t.Errorf("this is no cluster of two nodes:\n%s", doc.Bytes())
			}
			if err := Withdraw(doc, e, OwnVotes(config.Decode(before))); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(config.Dump(before)), string(config.Dump(doc))); diff != "" {
				t.Errorf("after Withdraw (-want +got):\n%s", diff)
			}
		})
	}
}

func TestAddNode_Refuses(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]Entry{
		"already has a node n1":   {Name: "N1", Address: "10.0.0.2", Guest: "n2"},
		"the address of node n1":  {Name: "n2", Address: "10.0.0.1", Guest: "n2"},
		"is not an IP address":    {Name: "n2", Address: "n2", Guest: "n2"},
		"--altname once for each": {Name: "n2", Address: "10.0.0.2", Guest: "n2", AltNames: []string{"n2b"}},
	} {
		_, err := AddNode(first(t, "fence_zvmip", "n1", "ip=vm"), e, "n1")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestGrowth: the members keep their quorum through each addition, and through its withdrawal.
func TestGrowth(t *testing.T) {
	t.Parallel()
	doc, live := first(t, "fence_zvmip", "n1", "ip=vm"), confchange.Cluster{Quorate: true}
	check := func(what string, old, next *xmldoc.Document) {
		config.Bump(next)
		live.Needed = config.Decode(old).Quorum(len(live.Members))
		if err := confchange.Compare(config.Decode(old), config.Decode(next), live).Err(); err != nil {
			t.Errorf("%s with %d members: %v", what, len(live.Members), err)
		}
	}
	for n := 2; n <= 5; n++ {
		live.Members = append(live.Members, n-1)
		next, e := doc.Clone(), entry(t, n, fmt.Sprint("n", n), "")
		if _, err := AddNode(next, e, "n1"); err != nil {
			t.Fatal(err)
		}
		check("the addition", doc, next)
		back := next.Clone()
		if err := Withdraw(back, e, OwnVotes(config.Decode(doc))); err != nil {
			t.Fatal(err)
		}
		check("the withdrawal", next, back)
		doc = next
	}
}

// A node is fenced through the z/VM system of its own site, whoever has invited it.
func TestAddNode_Site(t *testing.T) {
	t.Parallel()
	doc := first(t, "fence_zvmip", "n1", "ip=vm1 username=HAO password=hush")
	type place struct {
		Site    string
		Systems []string
	}
	inA, inB := place{Site: "A", Systems: []string{"vm1"}}, place{Site: "B", Systems: []string{"vm2"}}
	for i, tt := range []struct {
		site, options string
		want          place
		// refusal is how the error begins, if there is one.
		refusal string
	}{
		{site: "B", options: "ip=vm2", want: inB},
		{site: "B", want: inB},
		{site: "A", want: inA},
		{want: inA},
		{site: "b", refusal: "site b differs from site B only by case"},
		{site: "new york", refusal: `"new york" cannot be the name of a site`},
	} {
		next, e := doc.Clone(), entry(t, i+2, fmt.Sprint("n", i+2), tt.options)
		e.Site = tt.site
		var got place
		if _, err := AddNode(next, e, "n1"); err == nil {
			conf := config.Decode(next)
			doc, got = next, place{Site: conf.SiteOf(e.Name), Systems: conf.ZVMAddresses(*conf.Node(e.Name))}
		} else if !strings.HasPrefix(err.Error(), tt.refusal) || tt.refusal == "" {
			t.Errorf("%s in site %q: got %v, want the refusal %q", e.Name, tt.site, err, tt.refusal)
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s in site %q (-want +got):\n%s", e.Name, tt.site, diff)
		}
	}
}
