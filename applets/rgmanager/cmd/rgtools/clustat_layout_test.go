//go:build linux

package rgtools

import (
	"encoding/xml"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func example() *api.Status {
	at := time.Unix(1270000000, 0)
	return &api.Status{
		Cluster: "RHCluster", ID: 41524, Generation: 12, Quorate: true, Local: 1, GroupMember: true,
		Nodes: []api.Node{
			{ID: 2, Name: "lnxb"},
			{ID: 1, Name: "lnxa", Online: true, Local: true, RGManager: true},
			{ID: 3, Name: "stranger", Online: true, Estranged: true},
			{ID: 4, Name: "ghost", Estranged: true},
		},
		Services: []api.Service{
			{Name: "service:web", State: api.ServiceStarted, Owner: 1, Transition: at},
			{Name: "service:db", State: api.ServiceDisabled, LastOwner: 2, Transition: at},
			{Name: "service:iced", State: api.ServiceStarted, Owner: 1, Flags: api.FlagFrozen, Transition: at},
			{Name: "service:both", State: api.ServiceStopped, Flags: api.FlagFrozen | api.FlagPartial},
			{Name: "service:again", State: api.ServiceRecovering, LastOwner: 1, Restarts: 2, Transition: at},
			{Name: "service:lost", State: api.ServiceFailed, LastOwner: 9, Transition: at,
				Reason: `lnxb: [fs] <no> "device"`},
			{Name: "vm:a-guest-whose-name-is-longer-than-its-column", State: api.ServiceMigrating, Owner: 1,
				Transition: at},
		},
	}
}

func TestClustat_Layouts(t *testing.T) {
	t.Parallel()
	view := clustatView{Now: time.Unix(1270000100, 0), Zone: time.UTC}
	with := func(f func(*clustatView)) clustatView { v := view; f(&v); return v }
	inquorate := example()
	inquorate.Quorate, inquorate.Services = false, nil
	central := example()
	central.Nodes[1].Master = true
	central.Nodes = append(central.Nodes, api.Node{ID: 5, Name: "lnxe", Online: true, RGManager: true, Worker: true},
		api.Node{ID: 0, Name: "/dev/dasdq1", Online: true, QDisk: true})
	for _, tc := range []struct {
		name string
		s    *api.Status
		v    clustatView
		form string
	}{
		{"plain", example(), view, "text"},
		{"wide", example(), with(func(v *clustatView) { v.Width = 132 }), "text"},
		{"very_wide", example(), with(func(v *clustatView) { v.Width = 200 }), "text"},
		{"long", example(), with(func(v *clustatView) { v.Long = true }), "text"},
		{"service", example(), with(func(v *clustatView) { v.Service = "service:db" }), "text"},
		{"member", example(), with(func(v *clustatView) { v.Member = "lnxb" }), "text"},
		{"inquorate", inquorate, view, "text"},
		{"central", central, view, "text"},
		{"xml", example(), view, "xml"},
		{"xml_inquorate", inquorate, view, "xml"},
		{"xml_member", example(), with(func(v *clustatView) { v.Member = "lnxb" }), "xml"},
		{"xml_service", example(), with(func(v *clustatView) { v.Service = "service:iced" }), "xml"},
		{"json", example(), view, "json"},
		{"json_service", example(), with(func(v *clustatView) { v.Service = "service:db" }), "json"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var got string
			switch tc.form {
			case "text":
				got = clustatText(tc.s, tc.v)
			case "xml":
				got = clustatXML(tc.s, tc.v)
			case "json":
				var err error
				if got, err = clustatJSON(tc.s, tc.v); err != nil {
					t.Fatal(err)
				}
			}
			goldentest.Compare(t, filepath.Join("testdata", "clustat_"+tc.name+".golden"), got)
		})
	}
}

// TestClustat_Columns pins each column of the plain form: trailing blanks and
// the ids one column right of their header are as in the original.
func TestClustat_Columns(t *testing.T) {
	t.Parallel()
	s := &api.Status{Cluster: "c", Quorate: true,
		Nodes:    []api.Node{{ID: 1, Name: "lnxa", Online: true, Local: true, RGManager: true}, {ID: 2, Name: "lnxb"}},
		Services: []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 1}}}
	want := "Cluster Status for c @ Wed Mar 31 01:46:40 2010\n" +
		"Member Status: Quorate\n" +
		"\n" +
		" Member Name                             ID   Status\n" +
		" ------ ----                             ---- ------\n" +
		" lnxa                                        1 Online, Local, rgmanager\n" +
		" lnxb                                        2 Offline\n" +
		"\n" +
		" Service Name                   Owner (Last)                   State         \n" +
		" ------- ----                   ----- ------                   -----         \n" +
		" service:web                    lnxa                           started       \n"
	view := clustatView{Now: time.Unix(1270000000, 0), Zone: time.UTC}
	if diff := cmp.Diff(want, clustatText(s, view)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestClustat_XMLNames: whatever stands in a name is read again as it is.
func TestClustat_XMLNames(t *testing.T) {
	t.Parallel()
	const odd = "service:a \"<&'>\n\t\ré"
	text := clustatXML(&api.Status{Nodes: []api.Node{{ID: 1, Name: odd}},
		Services: []api.Service{{Name: odd, State: api.ServiceStarted, Owner: 1}}}, clustatView{})
	var got struct {
		Nodes []struct {
			Name string `xml:"name,attr"`
		} `xml:"nodes>node"`
		Groups []struct {
			Name  string `xml:"name,attr"`
			Owner string `xml:"owner,attr"`
		} `xml:"groups>group"`
	}
	if err := xml.Unmarshal([]byte(text), &got); err != nil || len(got.Nodes) != 1 || len(got.Groups) != 1 {
		t.Fatalf("%v:\n%s", err, text)
	}
	if diff := cmp.Diff([]string{odd, odd, odd},
		[]string{got.Nodes[0].Name, got.Groups[0].Name, got.Groups[0].Owner}); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
