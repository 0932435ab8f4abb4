package clustertrust

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
)

func TestExposed(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("", []byte(`<cluster name="c"><qdevice host="q" certificate="cert"/><fencedevices>
<fencedevice name="kvm" identity_file="/etc/cluster/fence-key" known_hosts="/etc/cluster/fence-known-hosts"/>
<fencedevice name="pdu" identity_file="/root/key"/><fencedevice name="uri" uri="qemu+ssh://host/system"/>
</fencedevices><rm><postgres name="db" password="secret:db" settings="archive_command='KEY=x push'"/></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	var entries []secrets.Entry
	for _, id := range []secrets.ID{
		secrets.KeyID, {Kind: secrets.File, Name: config.FenceHostsFile},
		{Kind: secrets.File, Name: config.FenceKeyFile},
		{Kind: secrets.Secret, Name: "db"}, {Kind: secrets.Secret, Name: config.CertificateSecrets("cert")[2]},
	} {
		entries = append(entries, secrets.Entry{ID: id})
	}
	want := []string{
		"fencedevice pdu: identity_file", "fencedevice uri: the key for uri", "postgres db: password",
		"postgres db: settings",
		`ssh key /etc/cluster/fence-key, used by fencedevice kvm: run "haobox fence rekey"`,
		`secret db, used by postgres db: run "haobox security secret set db"`,
		`certificate for the quorum device: run "haobox quorum device add q --renew"`,
		"user ricci on the nodes, if that password was typed or used there",
	}
	if diff := cmp.Diff(want, exposed(config.Decode(doc), entries)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
