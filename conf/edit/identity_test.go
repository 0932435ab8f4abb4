package edit_test

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
)

func TestSetIdentity(t *testing.T) {
	t.Parallel()
	const text = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="b2" nodeid="1" address="10.0.0.1"><altname name="a"/></clusternode>
<clusternode name="OLD" nodeid="2" address="10.0.0.2"><altname name="RING"/>
<fence><method name="m"><device name="zvm"GUEST/><device name="zvm" port="b"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="zvm" agent="fence_zvm" nodename_as_plug="1"/></fencedevices>
<rm><failoverdomains><failoverdomain name="b"><failoverdomainnode name="OLD"/></failoverdomain></failoverdomains>
<service name="b" domain="b" require="any(#uname=OLD,#uname=b2) !#uname=OLD"><promote remote="b2 OLD"/></service></rm>
</cluster>`
	doc, err := config.Parse("cluster.conf", []byte(strings.NewReplacer("OLD", "b", "GUEST", "").Replace(text)))
	if err != nil {
		t.Fatal(err)
	}
	for _, to := range []edit.Identity{{Name: "B2"}, {Address: "10.0.0.1"}} {
		if edit.SetIdentity(doc, "b", to) == nil {
			t.Errorf("%+v is accepted", to)
		}
	}
	err = edit.SetIdentity(doc, "b", edit.Identity{AltNames: []string{"one", "two"}})
	if err == nil || !strings.Contains(err.Error(), `"haobox cluster link add"`) {
		t.Errorf("the refusal of a further link does not name the command that adds one: %v", err)
	}
	err = edit.SetIdentity(doc, "b", edit.Identity{Name: "x", Address: "10.0.0.22", AltNames: []string{"y"}})
	want := strings.NewReplacer("OLD", "x", "GUEST", ` port="b"`, "RING", "y", "10.0.0.2", "10.0.0.22").Replace(text)
	if got := string(doc.Bytes()); err != nil || got != want {
		t.Errorf("%v, got\n%s\nwant\n%s", err, got, want)
	}
}
