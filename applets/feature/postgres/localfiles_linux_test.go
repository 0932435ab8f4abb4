package postgres

import (
	"fmt"
	"strings"
	"testing"
)

func TestReadLocalFiles_WarnsOfWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		f.put(fakeData+"/pg_hba.conf", strings.Repeat("#", int(maxConf)+1))
		f.put(fakeData+"/"+autoConf, "port = 1\n")
		f.parts("start").dir.readLocalFiles()
		log := fmt.Sprint(f.log)
		for _, want := range []string{"cannot read " + fakeData + "/pg_hba.conf", autoConf + " sets port"} {
			if !strings.Contains(log, want) {
				f.t.Errorf("the log lacks %q:\n%s", want, log)
			}
		}
		if strings.Contains(log, "server.key") {
			f.t.Errorf("a missing file is reported:\n%s", log)
		}
	})
}
