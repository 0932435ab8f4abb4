package snmp

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/config"
)

func TestStartModes_AsRgmanager(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c"><rm>
		<resource-defaults><service autostart="0"/></resource-defaults>
		<resources><service name="shared" autostart="1"/></resources>
		<service name="web"/><service ref="shared"/><vm name="guest"/></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(startModes(config.Decode(doc)))
	if got != "map[shared:automatic vm:guest:automatic web:manual]" {
		t.Errorf("got %s", got)
	}
}
