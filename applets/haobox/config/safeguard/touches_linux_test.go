package safeguard

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
)

func TestTouchesServices(t *testing.T) {
	t.Parallel()
	const file = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1">
<fence><method name="m"><device name="d" port="N5"/></method></fence></clusternode></clusternodes><rm/></cluster>`
	read := func(text string) *config.Config {
		doc, err := config.Parse("", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	for edit, want := range map[[2]string]bool{
		{`"N5"`, `"N1"`}:                false,
		{`"n1"`, `"n2"`}:                true,
		{`<rm/>`, `<rm disabled="1"/>`}: true,
	} {
		if got := touchesServices(read(file), read(strings.Replace(file, edit[0], edit[1], 1))); got != want {
			t.Errorf("%s becomes %s: got %v", edit[0], edit[1], got)
		}
	}
}
