//go:build linux && system

package rgtools

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// virsh is a fake of libvirt's for the node %[2]s. A file in the folder %[1]s says where a guest runs.
const virsh = `#!/bin/sh
for word; do
	case $last in --) verb=$word ;; --domain) file=%[1]s/$word.guest ;; esac
	last=$word
done
case $verb in
domstate) if [ "$(cat $file 2>/dev/null)" = %[2]s ]; then echo running; else echo shut off; fi ;;
start) echo %[2]s >$file ;;
shutdown | destroy) rm $file ;;
migrate) echo "$last" | cut -d / -f 3 >%[1]s/guest.guest ;;
esac
`

// TestTexts_VirtualMachine has the requests of TestTexts that need vm.sh, which works only for root.
func TestTexts_VirtualMachine(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, clusvcadmConf, "lnxa", "lnxb", "off")
	for _, n := range nodes {
		n.Write("usr/bin/virsh", fmt.Sprintf(virsh, nodes[0].Root, n.Name))
	}
	startPair(nodes)
	nodes[0].Await("vm:guest (none) disabled", "clustat")
	for _, tc := range []request{
		{args: "-e guest",
			out: "Local machine trying to enable vm:guest...Success\nvm:guest is now running on lnxa\n"},
		{args: "-M vm:guest -m lnxb", out: "Trying to migrate vm:guest to lnxb...Success\n"},
	} {
		tc.check(t, nodes[0])
	}
}
