package sensitive

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestDeclared(t *testing.T) {
	t.Parallel()
	const agent = `cat <<END
<parameter name="a" unique="0" private="1"><content type="string"/></parameter>
<parameter unique="0" name='b'><content type="password"/></parameter>
<parameter name="c"><shortdesc lang="en">Password of the file server</shortdesc></parameter>
<parameter name="d"><longdesc lang="en">
The API key. Ask for one.</longdesc><shortdesc lang="en">d</shortdesc></parameter>
<parameter name="where"><shortdesc>File with the password</shortdesc><longdesc>Cookie file</longdesc></parameter>
<parameter name="user" private="0"><longdesc>The user. It needs no password.</longdesc></parameter>
END
echo "<parameter name=\"e\" private=\"true\"></parameter>"
agent.add_parameter("f",
	shortdesc="Access token", content_type="string")
agent.add_parameter("zone", shortdesc="Zone")
`
	if got, want := Declared(agent), []string{"a", "b", "c", "d", "e", "f"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestKeep: what a node has said is still known after a restart.
func TestKeep(t *testing.T) {
	files := platformtest.NewEnv(t).FS
	Keep(files, "/kept")
	Learn([]string{"ocf:seed"})
	list.known = nil
	Keep(files, "/kept")
	if !Has(OCF, "seed") || Has(Fence, "seed") {
		t.Errorf("it knows %q", Known())
	}
}
