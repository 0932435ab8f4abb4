//go:build linux

package device_test

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestChecker(t *testing.T) {
	t.Parallel()
	checker := device.Checker{FS: platformtest.NewEnv(t).FS}
	withToken := func(token string) *config.Config {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
			<clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes>
			<quorumd label="q"/><totem token="`+token+`"/></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	good, tooShort := checker.CheckSettings(withToken("30000")), checker.CheckSettings(withToken("3000"))
	if good != nil || tooShort == nil {
		t.Errorf("a token of 30 s: %v; of 3 s: %v", good, tooShort)
	}
	err := checker.Find(withToken("30000").Quorumd)
	if fmt.Sprint(err) != "no disk has the label q" {
		t.Errorf("without disks: %v", err)
	}
}
