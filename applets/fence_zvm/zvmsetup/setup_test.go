package zvmsetup_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsetup"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func files(t *testing.T, conf, manager string) (map[string]string, string, error) {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(conf))
	if err != nil {
		t.Fatal(err)
	}
	list, err := zvmsetup.Files(config.Decode(doc), manager)
	all, text := map[string]string{}, ""
	for _, f := range list {
		all[f.Name] = f.Text
		text += "==> " + f.Name + " <==\n" + f.Text + "\n"
	}
	return all, text, err
}

// TestFiles: the manual's cluster, for both directory managers, without its password.
func TestFiles(t *testing.T) {
	t.Parallel()
	conf, err := os.ReadFile("../../../conf/cluster.conf.example")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range zvmsetup.Managers() {
		_, text, err := files(t, string(conf), m)
		if err != nil || strings.Contains(text, "XXXXXXX") {
			t.Errorf("%s: %v, or the password of cluster.conf is there", m, err)
		}
		goldentest.Compare(t, "testdata/"+m+".golden", text)
	}
}

const twoNodes = `<cluster name="z" config_version="1"><clusternodes>
<clusternode name="a.example.com" nodeid="1">
<fence><method name="m"><device name="f" port="lnx1"/></method></fence></clusternode>
<clusternode name="b.example.com" nodeid="2">
<fence><method name="m"><device name="f" port="LNX2"/></method></fence></clusternode>
</clusternodes><quorumd label="Q"/><fencedevices><fencedevice name="f" AGENT/></fencedevices></cluster>`

// The README must not tell anybody to overwrite the secret of another device.
func TestFiles_NamesTheSecretOfZVM(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ own, other, want string }{
		{"secret:smapi", "secret:apc", "smapi"},
		{"plain", "secret:apc", "zvm"},
		{"plain", "secret:zvm", "zvm2"},
	} {
		devices := `agent="fence_zvmip" ipaddr="zvm" login="fencer" passwd="` + tc.own + `"/>` +
			`<fencedevice name="other" agent="fence_apc" passwd="` + tc.other + `"`
		all, _, err := files(t, strings.ReplaceAll(twoNodes, "AGENT", devices), zvmsetup.VMSecure)
		if err != nil || !strings.Contains(all["README"], "secret set "+tc.want+",") {
			t.Errorf("%+v: %v\n%s", tc, err, all["README"])
		}
	}
}

// TestFiles_InZVM: a simulated z/VM reads the directory entries and the AUTHLIST. Who
// fences may switch the nodes and nobody else, and all nodes have the quorum disk.
func TestFiles_InZVM(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, agent, user, peer string }{
		{"TCP", `agent="fence_zvmip" ipaddr="zvm" login="fencer" passwd="SECRET"`, "FENCER", ""},
		{"IUCV", `agent="fence_zvm"`, "", "LNX2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			all, text, err := files(t, strings.ReplaceAll(twoNodes, "AGENT", tc.agent), zvmsetup.VMSecure)
			if err != nil || strings.Contains(text, "SECRET") {
				t.Fatalf("%v, or a password is there:\n%s", err, text)
			}
			cfg := zvmtest.Config("LNX1", "LNX2", "OTHER")
			sys := &cfg.Systems[0]
			for i := range sys.Guests[:2] {
				sys.Guests[i].Directory = strings.Split(all[sys.Guests[i].Name+".DIRECT"], "\n")
			}
			sys.Users = append(sys.Users, zvmsim.User{Name: "FENCER", Password: "SECRET"})
			sys.Members[0].AuthList = []byte(all["VSMWORK1.AUTHLIST"])
			if _, faults := zvmsim.ParseAuthList(sys.Members[0].AuthList, false); len(faults) > 0 {
				t.Error(faults)
			}
			sim := zvmtest.Start(t, cfg)
			client := smapi.Client{Dialer: sim.Dialer("", tc.peer), User: tc.user}
			if tc.user != "" {
				client.Password = "SECRET"
			}
			links, err := client.DiskLinks(t.Context(), "LNX1", "0200")
			if without := smapi.WithoutLink(links, []string{"LNX1", "LNX2"}); err != nil || len(without) > 0 {
				t.Errorf("%v, or %q have no quorum disk", err, without)
			}
			if power, err := client.ImageStatus(t.Context(), "LNX1"); power != smapi.PowerOn {
				t.Errorf("the state of a node: %v, %v", power, err)
			}
			_, _, err = client.Images(t.Context())
			err = errors.Join(err, client.CheckAuthentication(t.Context()))
			if err != nil {
				t.Errorf("what the actions list and monitor ask: %v", err)
			}
			_, err = client.ImageDeactivate(t.Context(), "OTHER", smapi.Immediate)
			if !errors.Is(err, &smapi.ResultError{Return: 100, Reason: 16}) {
				t.Errorf("the logoff of a guest outside of the cluster: %v, want a refusal", err)
			}
		})
	}
}

func TestFiles_Faults(t *testing.T) {
	t.Parallel()
	zvm := strings.ReplaceAll(twoNodes, "AGENT", `agent="fence_zvmip" login="HA"`)
	for _, tc := range []struct{ name, conf, manager, want string }{
		{"manager", zvm, "racf", "'racf' is unknown"},
		{"no nodes", `<cluster name="z"/>`, zvmsetup.DirMaint, "has no nodes"},
		{"a path as a guest", strings.Replace(zvm, "lnx1", "../../x", 1), zvmsetup.DirMaint,
			"'../../X' is not a valid"},
		{"too long", strings.Replace(zvm, `port="lnx1"`, `port="production1"`, 1), zvmsetup.DirMaint,
			"add port with its user id"},
		{"a quote in the login", strings.Replace(zvm, `"HA"`, `"H'A"`, 1), zvmsetup.DirMaint,
			"login of fence device f"},
		{"one guest for two nodes", strings.Replace(zvm, "lnx1", "LNX2", 1), zvmsetup.DirMaint,
			"LNX2 is used for two user IDs"},
		{"the owner as a node", strings.Replace(zvm, "lnx1", "common", 1), zvmsetup.DirMaint,
			"COMMON is used for two user IDs"},
	} {
		_, _, err := files(t, tc.conf, tc.manager)
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %v, want %q", tc.name, err, tc.want)
		}
		if (tc.name == "manager") != errors.Is(err, zvmsetup.ErrManager) {
			t.Errorf("%s: %v is the wrong class", tc.name, err)
		}
	}
}
